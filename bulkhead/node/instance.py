"""Which application a program works for. An additional one's launchers set this before other imports."""

SUFFIX = ""  # or `-blog`: it ends the names of the application's files, sockets and units


def command_line(command: str) -> str:
    """For hints. Hosts do not know whether the first application needs --app; the command then asks."""
    return f"bulkhead {command} --app {SUFFIX[1:]}" if SUFFIX else f"bulkhead {command}"
