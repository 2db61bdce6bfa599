"""Shared by the probes that log in to a tier with the application's settings: only that verifies them.

Each returns the server's message for a refused login. Other parts report a server that does not respond.
"""

import ssl
from collections.abc import Callable
from typing import Any

from bulkhead.node.application.service_environment import read as read_environment

TIMEOUT_SECONDS = 2


def refusal(log_in: Callable[[dict[str, str]], str | None], settings: dict[str, Any]) -> str | None:
    """Why the server refuses this login; None if it accepts it or does not respond."""
    try:
        return log_in(read_environment(settings["environment_file"]))
    except ssl.SSLCertVerificationError as error:
        return f"certificate: {error.verify_message}"
    except (OSError, ImportError):  # a host lacks the client until it is converged, which `status` reports
        return None
