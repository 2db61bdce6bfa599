"""Shared pytest hooks: let tests stop programs with signals, and keep passwords out of test names."""

import os
import signal

os.environ.pop("ANSIBLE_FORCE_COLOR", None)  # Molecule sets it, and tests read Ansible's output


def pytest_configure() -> None:
    """Restores signals that nohup or a script's `&` ignores, because child processes would inherit that."""
    for number, handler in ((signal.SIGINT, signal.default_int_handler), (signal.SIGHUP, signal.SIG_DFL)):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, handler)


def pytest_make_parametrize_id(val: object, argname: str) -> str | None:
    """Hides a password parameter, because test names are printed with their parameters."""
    return argname if argname == "password" and val else None
