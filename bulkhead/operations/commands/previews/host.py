"""The host of the previews, through its fixed commands (bulkhead/node/preview)."""

import json
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from bulkhead.cluster.connections import Connections, Result
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Program
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.errors import CommandError, RefusedError, SettingsError, UnreachableError
from bulkhead.node.launch import NOT_FOUND
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.releases.failure import failure
from bulkhead.operations.releases.manifest import Release, Say
from bulkhead.operations.releases.store import local
from bulkhead.operations.releases.store.staging import stage
from bulkhead.operations.skeleton.operation import require_converged

PROGRAM, BUILD = Program("preview"), Program("build-preview")
UP_SECONDS = 4 * 3600
KEPT_RELEASES = 5
STEP = "step: "

Listed = dict[str, Any]  # a preview, as `preview list` describes it


class PreviewHost:
    def __init__(self, inventory: Inventory, connections: Connections) -> None:
        previews = inventory.variables.get("previews")
        if not isinstance(previews, Mapping):
            raise SettingsError(
                f"{inventory.environment_name} has no previews.",
                hint="Add `previews: {domain: previews.example.net}` to group_vars/all, then run "
                "`bulkhead secrets` and `bulkhead converge` (docs/previews.md).",
            )
        self.inventory, self._connections = inventory, connections
        named = previews.get("host")
        self.host = inventory.host(str(named)) if named else inventory.hosts("app_servers")[0]

    def listing(self) -> tuple[int, list[Listed]]:
        """The number of slots, and the previews."""
        try:
            listed = json.loads(self._call("list"))
        except UnreachableError as error:
            error.hint = "Previews are on this host only. Restore it, or set previews.host and converge."
            raise
        return listed["slots"], listed["previews"]

    def require_converged(self) -> None:
        require_converged(self.inventory, self._connections, ())

    def build(self, inventory: Inventory, revision: str, say: Say) -> Release:
        """Its releases have their own store and no bucket, so that production can never deploy one."""
        store = store_of(inventory) / "previews"
        variables = {**inventory.variables, "release_store": str(store), "release_s3": None}
        groups = {**inventory.groups, str(variables.get("builders_group", "builders")): (self.host.name,)}
        separate = replace(inventory, variables=variables, groups=groups)
        release = find_or_build(separate, self._connections, say, revision=revision, gateway=BUILD)
        local.prune(store, [release.id], KEPT_RELEASES)
        return release

    def send(self, branch: str, release: Release, say: Say) -> None:
        command, actions = PROGRAM.command("receive", branch, release.id), Actions(self._connections, None)
        if error := stage(self._connections, actions, release, [self.host], say, command)[self.host.name]:
            raise error

    def up(self, branch: str, *arguments: str, show: Callable[[str], None]) -> None:
        """`show` gets each line of output. The host finishes the work even if this is interrupted."""
        pending = b""

        def receive(data: bytes) -> None:
            nonlocal pending
            *lines, pending = (pending + data).split(b"\n")
            for line in lines:
                show(line.decode(errors="replace"))

        command = PROGRAM.as_root("up", branch, *arguments)
        try:
            self._connections.follow(
                self.host, command, receive, input="", seconds=UP_SECONDS, shown="preview up"
            )
        except CommandError as error:
            raise failure(
                self.host,
                f"the preview of {branch} failed",
                Result("", error.output, error.code),
                action="preview",
            ) from None

    def down(self, branch: str) -> None:
        self._call("down", branch, seconds=UP_SECONDS)  # it waits for a running update

    def _call(self, *arguments: str, seconds: float = 60) -> str:
        result = PROGRAM.run(self._connections, self.host, *arguments, seconds=seconds, check=False)
        if result.code == NOT_FOUND:
            raise RefusedError(f"{self.host.name} has no slots for previews.", hint="Run: bulkhead converge")
        if result.code:
            raise failure(self.host, f"`preview {arguments[0]}` failed", result, action="preview")
        return result.stdout
