"""etcd's JSON gateway. Also a module_utils of the role etcd, so it imports nothing of Bulkhead."""

from __future__ import annotations

import base64
import http.client
import json
import ssl
from collections.abc import Iterable
from typing import Any

FAILED_PRECONDITION = 9  # gRPC's code; etcd gives it when authentication is not enabled
BAD_LOGIN = "authentication failed"
SECONDS = 30.0


class EtcdError(Exception):
    """etcd refuses a call."""

    def __init__(self, message: str, code: int | None = None) -> None:
        super().__init__(message)
        self.code = code


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def decode(text: str) -> str:
    return base64.b64decode(text).decode()


def end_of(prefix: str) -> str:
    """The first key after all those that start with the prefix."""
    return prefix[:-1] + chr(ord(prefix[-1]) + 1)


def create(key: str, value: str, **more: str) -> dict[str, Any]:
    """A transaction that creates the key, or returns the existing one."""
    return {
        "compare": [{"key": encode(key), "target": "CREATE", "result": "EQUAL", "create_revision": "0"}],
        "success": [{"requestPut": {"key": encode(key), "value": encode(value), **more}}],
        "failure": [{"requestRange": {"key": encode(key)}}],
    }


class Gateway:
    """One member, by address:port. Calls raise EtcdError if it refuses, and OSError if it is unreachable."""

    def __init__(self, endpoint: str, ca_path: str, seconds: float = SECONDS, token: str = "") -> None:
        context = ssl.create_default_context(cafile=ca_path)
        self._endpoint = endpoint
        self._connection = http.client.HTTPSConnection(endpoint, timeout=seconds, context=context)
        self._token = token

    def healthy(self) -> bool:
        return bool(self._request("GET", "/health")[1].get("health") == "true")

    def version(self) -> str:
        """The member's etcd version. Empty if it does not respond."""
        try:
            return str(self._request("GET", "/version")[1].get("etcdserver", ""))
        except OSError:
            return ""

    def call(self, path: str, /, **body: Any) -> dict[str, Any]:
        status, response = self._request("POST", f"/v3/{path}", json.dumps(body))
        if status == http.client.OK:
            return response
        reason = response.get("message") or response.get("error") or f"status {status}"
        # Without quorum a member responds only after its own timeout.
        if status >= http.client.INTERNAL_SERVER_ERROR:
            raise ConnectionError(f"{path}: {reason}")
        raise EtcdError(f"{path}: {reason}", response.get("code"))

    def token(self, user: str, password: str) -> str:
        """A token for the user. Raises EtcdError if the password is wrong or authentication is off."""
        return str(self.call("auth/authenticate", name=user, password=password)["token"])

    def sign_in(self, user: str, password: str, *previous: str) -> None:
        """Make later calls as this user. During a rotation, it may still have a previous password."""
        self._token = ""
        try:
            self._token = self.token(user, password)
        except EtcdError as error:
            if not previous or BAD_LOGIN not in str(error):
                raise
            self.sign_in(user, *previous)

    def _request(self, method: str, path: str, body: str | None = None) -> tuple[int, dict[str, Any]]:
        try:
            self._connection.request(
                method, path, body, {"Authorization": self._token} if self._token else {}
            )
            response = self._connection.getresponse()
            return response.status, _json(response.read())
        except TimeoutError:
            self._connection.close()
            raise
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            raise ConnectionError(f"{self._endpoint}: {str(error) or type(error).__name__}") from error


def serving(endpoints: Iterable[str], ca_path: str) -> Gateway:
    """The first of the members that is healthy."""
    problems = []
    for endpoint in endpoints:
        gateway = Gateway(endpoint, ca_path)
        try:
            if gateway.healthy():
                return gateway
            problems.append(f"{endpoint}: not healthy")
        except TimeoutError:
            problems.append(f"{endpoint}: no response within {SECONDS:g} s")
        except OSError as error:
            problems.append(str(error))
    raise ConnectionError(f"no etcd member is available; {'; '.join(problems)}")


def sign_in_as_root(gateway: Gateway, password: str, *previous: str) -> bool:
    """False if authentication is not enabled yet: then every caller is root."""
    try:
        gateway.sign_in("root", password, *previous)
    except EtcdError as error:
        if error.code == FAILED_PRECONDITION:
            return False
        if BAD_LOGIN not in str(error):
            raise
        raise EtcdError(
            "The password of etcd's user root differs from etcd_root_password. Restore the old value. To "
            "change it, run `bulkhead secrets --rotate`"
        ) from None
    return True


def is_password(gateway: Gateway, user: str, password: str) -> bool:
    try:
        gateway.token(user, password)
    except EtcdError as error:
        if BAD_LOGIN not in str(error):
            raise
        return False
    return True


def _json(content: bytes) -> dict[str, Any]:
    try:
        document = json.loads(content)
    except ValueError:
        return {}
    return document if isinstance(document, dict) else {}
