"""Debian's headless Chromium, driven by the DevTools protocol over a pipe."""

import base64
import json
import os
import signal
import socket
import subprocess
from pathlib import Path
from typing import Any

from bulkhead.config.places import FILES
from tests.scenario import wait_until

TIMEOUT_SECONDS = 90
COMMAND = [
    "chromium-headless-shell",
    "--remote-debugging-pipe",
    "--no-sandbox",  # the tests run as root
    "--disable-gpu",
    "--disable-background-networking",
    "--no-proxy-server",
    "--ignore-certificate-errors",  # it does not know the lab's CAs
]


class Browser:
    """One tab. `errors` collects exceptions and console errors, and `requests` the URLs that it asks for."""

    def __init__(self, profile: Path, addresses: dict[str, str] | None = None) -> None:
        """`addresses`: of lab hosts, by name. A request to another host is recorded, but never sent."""
        known = "".join(f"MAP {name} {address}, " for name, address in (addresses or {}).items())
        resolver = f"--host-resolver-rules={known}MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
        subprocess.run([FILES / "scripts/host-packages", "browser"], check=True)
        self.errors: list[str] = []
        self.requests: list[str] = []
        self._socket, theirs = socket.socketpair()
        self._socket.settimeout(TIMEOUT_SECONDS)
        with theirs, (profile / "chromium.log").open("w") as log:
            # Chromium reads commands from descriptor 3, and writes to 4.
            self._process = subprocess.Popen(
                ["sh", "-c", 'exec "$@" 3<&0 4>&0', "sh", *COMMAND, resolver, f"--user-data-dir={profile}"],
                stdin=theirs.fileno(),
                stderr=log,
                start_new_session=True,
            )
        self._log = Path(log.name)
        self._buffer = b""
        self._number = 0
        self._session: dict[str, str] = {}
        target = self.call("Target.createTarget", url="about:blank")
        self._session = self.call("Target.attachToTarget", **target, flatten=True)
        for domain in ("Runtime", "Log", "Network"):
            self.call(f"{domain}.enable")
        self.emulate()

    def close(self) -> None:
        os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        self._socket.close()

    def call(self, method: str, **parameters: object) -> Any:
        self._number += 1
        command = {"id": self._number, "method": method, "params": parameters, **self._session}
        self._socket.sendall(json.dumps(command).encode() + b"\0")
        while (message := self._receive()).get("id") != self._number:
            self._record(message.get("method", ""), message.get("params", {}))
        assert "error" not in message, message
        return message["result"]

    def _receive(self) -> Any:
        while b"\0" not in self._buffer:
            chunk = self._socket.recv(1 << 20)
            assert chunk, f"Chromium has exited:\n{self._log.read_text()}"
            self._buffer += chunk
        message, _, self._buffer = self._buffer.partition(b"\0")
        return json.loads(message)

    def _record(self, event: str, details: Any) -> None:
        if event == "Network.requestWillBeSent":
            self.requests.append(details["request"]["url"])
        elif event == "Runtime.exceptionThrown" or "error" in (
            details.get("type"),
            details.get("entry", {}).get("level"),
        ):
            self.errors.append(json.dumps(details))

    def emulate(self, *, width: int = 1400, height: int = 900, scheme: str = "light") -> None:
        self.call(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=height,
            deviceScaleFactor=1,
            mobile=False,
        )
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def open(self, url: str) -> None:
        self.call("Page.navigate", url=url)

    def evaluate(self, expression: str) -> Any:
        reply = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in reply, reply
        return reply["result"].get("value")

    def texts(self, selector: str) -> list[str]:
        return self.evaluate(
            f"[...document.querySelectorAll({json.dumps(selector)})].map(e => e.textContent)"
        )

    def wait_for(self, selector: str, text: str = "", seconds: float = TIMEOUT_SECONDS) -> None:
        """Waits for an element that contains the text."""
        wait_until(
            lambda: any(text in shown for shown in self.texts(selector)), seconds, f"{selector} {text}"
        )

    def choose_file(self, selector: str, file: Path) -> None:
        self.wait_for(selector)
        field = self.call("Runtime.evaluate", expression=f"document.querySelector({json.dumps(selector)})")
        self.call("DOM.setFileInputFiles", objectId=field["result"]["objectId"], files=[str(file)])

    def drag(self, selector: str, start: float, end: float) -> None:
        """Drags the mouse between two fractions of an element's width."""
        box = self.evaluate(
            f"document.querySelector({json.dumps(selector)}).getBoundingClientRect().toJSON()"
        )
        for event, at in (("Moved", start), ("Pressed", start), ("Moved", end), ("Released", end)):
            position = {"x": box["x"] + at * box["width"], "y": box["y"] + box["height"] / 2}
            self.call(
                "Input.dispatchMouseEvent", type=f"mouse{event}", button="left", clickCount=1, **position
            )

    def screenshot(self, file: Path) -> None:
        file.write_bytes(base64.b64decode(self.call("Page.captureScreenshot")["data"]))
