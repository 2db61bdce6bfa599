"""Sets the passwords of etcd's users when root's is lost. It reads `passwords`, by user.

etcd has no command for that. This member restarts with signed tokens and a key of this run, which lets the
program issue itself a token for root. The change is replicated like any other. The member then restarts with
its usual settings, and authentication is never off.
"""

import base64
import contextlib
import hmac
import json
import secrets
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bulkhead.node.etcd_gateway import EtcdError, Gateway
from bulkhead.node.files import PKI, replace

# In /run, so that a reboot removes them too.
DIRECTORY = Path("/run/bulkhead-etcd-reset")
DROP_IN = Path("/run/systemd/system/etcd.service.d/reset.conf")
GROUP = "etcd"
TOKEN_SECONDS = 300


def _restart() -> None:
    """Returns once the member serves again."""
    subprocess.run(["systemctl", "daemon-reload"], check=True)
    subprocess.run(["systemctl", "restart", "etcd.service"], check=True)


@contextlib.contextmanager
def _accepting_tokens_of(key: str) -> Iterator[None]:
    try:
        for directory in (DIRECTORY, DROP_IN.parent):
            directory.mkdir(exist_ok=True)
            directory.chmod(0o755)
        replace(DIRECTORY / "key", key, 0o640, GROUP)
        replace(
            DROP_IN,
            f"[Service]\nEnvironment=ETCD_AUTH_TOKEN=jwt,sign-method=HS256,priv-key={DIRECTORY}/key\n",
        )
        _restart()
        yield
    finally:
        DROP_IN.unlink(missing_ok=True)
        shutil.rmtree(DIRECTORY, ignore_errors=True)
        _restart()


def _root_token(key: str) -> str:
    def encoded(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    # etcd rejects a token from before the last change of its users.
    claims = {"username": "root", "revision": 2**40, "exp": int(time.time()) + TOKEN_SECONDS}
    signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "HS256", "typ": "JWT"}, claims))
    return f"{signed}.{encoded(hmac.digest(key.encode(), signed.encode(), 'sha256'))}"


def main(request: dict[str, Any]) -> None:
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # finish without the controller
    key, ca_file = secrets.token_hex(32), f"{PKI}ca.crt"
    try:
        if not Gateway(request["endpoint"], ca_file).healthy():
            sys.exit("etcd has no quorum")
        with _accepting_tokens_of(key):
            gateway = Gateway(request["endpoint"], ca_file, token=_root_token(key))
            for user, password in request["passwords"].items():
                gateway.call("auth/user/changepw", name=user, password=password)
    except (EtcdError, OSError, subprocess.CalledProcessError) as error:
        sys.exit(str(error))
