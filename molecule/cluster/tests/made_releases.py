"""Releases of the forge that are good or have one flaw, built like any other release.

Each is the forge's source with a small addition. The forge itself has no switches for these flaws.
"""

import dataclasses
import os
import shutil
import uuid
from collections.abc import Mapping
from pathlib import Path

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.config.places import project
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.releases.build.source import source_files

STATE = Path(os.environ["BULKHEAD_STATE"])

# This file on the hosts selects the flaw of the release "flawed". Building and sending one release per flaw
# would take longer than the tests themselves.
FLAW_FILE = "/etc/forge-flaw"

FLAW = f"""from pathlib import Path

FILE = Path("{FLAW_FILE}")
FLAW = FILE.read_text().strip() if FILE.exists() else ""
"""

CHECKS = """
from forge.flaw import FLAW

if FLAW == "never ready":

    @check("a mistake of this release", Scope.NODE)
    def mistake() -> str:
        raise RuntimeError("this release is never ready")
"""


# Health checks still pass: the flaw shows only in responses to users. The lab's containers accept the memory
# limit but do not enforce it. So the leaking process kills itself as the kernel would: with SIGKILL, in the
# middle of a request. HAProxy retries reads on another server, so users see few of these crashes.
ANSWERS = """
from forge.flaw import FLAW

_numbers = __import__("itertools").count()
_leaked: list[bytearray] = []
_sound = response_headers
LIMIT_BYTES = 20_000_000


def response_headers(get_response: Handler) -> Handler:
    def flawed(request: HttpRequest) -> HttpResponse:
        if request.path in ("/livez", "/readyz"):
            return get_response(request)
        if FLAW == "answers 500" and next(_numbers) % 4 == 0:
            return HttpResponse("a mistake of this release", status=500)
        if FLAW == "leaks":
            _leaked.append(bytearray(4_000_000))
            if sum(map(len, _leaked)) > LIMIT_BYTES:
                import os
                import signal

                os.kill(os.getpid(), signal.SIGKILL)
        return get_response(request)

    return _sound(flawed)
"""


# The text to append to each file.
ADDED: Mapping[str, Mapping[str, str]] = {
    "second": {"forge/__init__.py": "\n# A release that is as good as the one before.\n"},
    "flawed": {
        "forge/flaw.py": FLAW,
        "forge/checks.py": CHECKS,
        "forge/middleware.py": ANSWERS,
    },
}


def build(inventory: Inventory, connections: Connections, name: str) -> str:
    """Builds the release into the store and returns its id."""
    source = STATE / "sources" / name
    shutil.rmtree(source, ignore_errors=True)
    for file in source_files(project() / inventory.application["source"]):
        target = source / file.path
        target.parent.mkdir(parents=True, exist_ok=True)
        if file.mode == "l":
            target.symlink_to(file.content.decode())
            continue
        target.write_bytes(file.content)
        target.chmod(0o755 if file.mode == "x" else 0o644)
    if name == "new":
        # No host has it, so it has to be sent.
        (source / "forge/proof.py").write_text(f"RUN = {uuid.uuid4().hex!r}\n")
    else:
        for path, text in ADDED[name].items():
            with (source / path).open("a") as file:
                file.write(text)
    application = {**inventory.application, "source": str(source.relative_to(project()))}
    own = dataclasses.replace(inventory, application=application)
    return find_or_build(own, connections, print).id
