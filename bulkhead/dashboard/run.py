"""The command: serves the dashboard until Ctrl-C, or exports it."""

import contextlib
import os
import sys
import tempfile
import threading
import webbrowser
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.monitors import monitors_of
from bulkhead.config.inventory import load
from bulkhead.dashboard import grafana
from bulkhead.dashboard.panels import pages_of
from bulkhead.dashboard.server import Server
from bulkhead.dashboard.source import Source
from bulkhead.errors import SettingsError
from bulkhead.terminal.tasks import whole_number


def operate(*, port: str | None, no_browser: bool, export_to: str | None) -> None:
    number = whole_number("--port", port, most=65535, example=8400)
    inventory = load()
    pages = pages_of(inventory)
    if export_to is not None:
        print(*grafana.export(pages, Path(export_to)), sep="\n")
        return
    with contextlib.ExitStack() as stack:
        # Separate connections, so that closing one leaves the other open.
        monitors = monitors_of(inventory, Connections())
        source = Source([replace(monitor, runner=stack.enter_context(Connections())) for monitor in monitors])
        source.clock()  # report an unreachable cluster here, not in the browser
        try:
            server = stack.enter_context(Server(inventory.environment_name, pages, source, number or 0))
        except OSError as error:
            raise SettingsError(
                f"Cannot listen on 127.0.0.1:{number or 0}: {error.strerror}.", hint="Choose another --port."
            ) from None
        with contextlib.suppress(KeyboardInterrupt):
            print(
                f"Dashboard of {inventory.environment_name}: {server.url}\nPress Ctrl-C to stop.", flush=True
            )
            has_desktop = os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY")
            if has_desktop and sys.stdout.isatty() and not no_browser:
                stack.enter_context(open_browser(server.url))
            server.serve_forever()


@contextlib.contextmanager
def open_browser(url: str) -> Iterator[None]:
    """Opens a private file that redirects to the URL, because all users can read a browser's arguments."""
    with tempfile.NamedTemporaryFile("w", prefix="bulkhead-dashboard-", suffix=".html") as file:
        file.write(f'<!doctype html><meta http-equiv="refresh" content="0; url={url}">')
        file.flush()
        # With $BROWSER set, the call lasts until the browser exits.
        threading.Thread(target=webbrowser.open, args=(Path(file.name).as_uri(),), daemon=True).start()
        yield
