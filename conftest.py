"""Pytest hooks for all tests and scenarios."""

import os
import signal

import pytest

os.environ.pop("ANSIBLE_FORCE_COLOR", None)  # Molecule sets it, and tests read Ansible's output


def pytest_configure() -> None:
    """Restores signals that nohup or a script's `&` ignores, because child processes would inherit that."""
    for number, handler in ((signal.SIGINT, signal.default_int_handler), (signal.SIGHUP, signal.SIG_DFL)):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, handler)


def pytest_make_parametrize_id(val: object, argname: str) -> str | None:
    """Hides a password parameter, because test names are printed with their parameters."""
    return argname if argname == "password" and val else None


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    """Prints a failure at once in `make prove`, where pytest's summary may be half an hour away."""
    if report.failed and os.environ.get("BULKHEAD_PROOF"):
        print(f"\n{report.nodeid}\n{report.longreprtext}", flush=True)
