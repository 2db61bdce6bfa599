"""The three commands."""

import json
import ssl
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import urlsplit

from bulkhead.config.description.forms import GitRef
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.config.schema import Model, problems_with
from bulkhead.errors import CancelledError, FailedError, RefusedError, SettingsError
from bulkhead.node.http_client import Connection
from bulkhead.operations.commands.previews import screen
from bulkhead.operations.commands.previews.host import STEP, Listed, PreviewHost
from bulkhead.operations.releases.build.run import with_source
from bulkhead.operations.releases.manifest import Release
from bulkhead.operations.skeleton.operation import print_line
from bulkhead.status.outside import RESPONSE_TIMEOUT_SECONDS
from bulkhead.terminal.screen import Steps


class _Branch(Model):
    name: GitRef


@dataclass(frozen=True)
class PreviewRequest:
    branch: str
    source: str | None = None  # a directory to build as it is, instead of the branch
    is_fresh: bool = False
    is_empty: bool = False


def up(host: PreviewHost, request: PreviewRequest) -> None:
    steps = Steps(4)
    _require_valid(request.branch)
    inventory = with_source(host.inventory, request.source)
    _require_slot(host, request.branch)
    steps.step(f"build {request.branch}", host=host.host.name)
    release = host.build(inventory, "" if request.source else request.branch, steps.note)
    steps.step(f"send {release.id} to its slot")
    host.send(request.branch, release, steps.note)
    steps.step("start the preview")
    _start(host, request, release, steps)
    steps.step("from outside: verify that the load balancers serve it")
    preview = _described(host, request.branch)
    _require_served(inventory, preview)
    _show_outcome(preview, steps.elapsed_seconds)


def down(host: PreviewHost, branch: str) -> None:
    """Succeeds if there is none, because a pull request can outlive its preview."""
    _require_valid(branch)
    branches = [preview["branch"] for preview in host.listing()[1]]
    if branch in branches:
        host.down(branch)
        print_line(f"Deleted the preview of {branch}, with its data.")
    else:
        print_line(f"{branch} has no preview. Previews: {listed(branches) if branches else 'none'}.")


def show(host: PreviewHost, *, as_json: bool) -> None:
    slots, previews = host.listing()
    if as_json:
        print(json.dumps({"host": host.host.name, "slots": slots, "previews": previews}, indent=2))
    else:
        print_line("\n".join(screen.table(slots, previews)))


def _require_valid(branch: str) -> None:
    if problems := problems_with(_Branch, {"name": branch}, ""):
        raise SettingsError(f"BRANCH {problems[0].what}.", hint="Example: bulkhead preview.up new-checkout")


def _require_slot(host: PreviewHost, branch: str) -> None:
    slots, previews = host.listing()
    host.require_converged()
    branches = [preview["branch"] for preview in sorted(previews, key=lambda preview: preview["expires"])]
    if branch not in branches and len(branches) >= slots:
        raise RefusedError(
            f"No slot is free. These branches have a preview: {listed(branches)}.",
            hint=f"Delete the oldest: bulkhead preview.down {branches[0]}\n"
            "  Or raise previews.slots, and converge.",
        )


def _start(host: PreviewHost, request: PreviewRequest, release: Release, steps: Steps) -> None:
    def show_line(line: str) -> None:
        steps.note(line.removeprefix(STEP) if line.startswith(STEP) else f"  {line}")

    flags = ["--fresh"] * request.is_fresh + ["--empty"] * request.is_empty
    try:
        host.up(request.branch, release.id, f"--commit={release.manifest.commit}", *flags, show=show_line)
    except KeyboardInterrupt:
        raise CancelledError(
            f"Stopped (Ctrl-C). {host.host.name} may still finish the preview.", hint="Run: bulkhead previews"
        ) from None


def _described(host: PreviewHost, branch: str) -> Listed:
    for preview in host.listing()[1]:
        if preview["branch"] == branch:
            return preview
    raise FailedError(f"Another command has just deleted the preview of {branch}.")


def _require_served(inventory: Inventory, preview: Listed) -> None:
    """The request for its login has no secret, so any certificate will do."""
    name = str(urlsplit(preview["url"]).hostname)
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    for address in inventory.public_addresses:
        with suppress(OSError):
            connection = Connection(address, 443, seconds=RESPONSE_TIMEOUT_SECONDS, tls=context, name=name)
            if '"previews"' in connection.fetch("/", {"Host": name}).headers.get("WWW-Authenticate", ""):
                return
    raise FailedError(
        f"The preview runs, but no load balancer serves {preview['url']} to this machine.",
        hint="Run `bulkhead status`. After a change of `previews`, an admin must run: bulkhead converge",
    )


def _show_outcome(preview: Listed, seconds: float) -> None:
    for line in () if preview["rehearsal"] is None else screen.rehearsal(preview["rehearsal"]):
        print_line(line)
    print_line(
        f"The preview of {preview['branch']} is ready after {seconds:.0f} s, and expires in "
        f"{screen.remaining(preview)}. Log in as `preview`, with previews_password."
    )
    print_line(preview["url"])
