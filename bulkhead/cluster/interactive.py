"""Sessions on the operator's terminal. They run OpenSSH, which handles its size, signals and escapes."""

import subprocess
import sys

from bulkhead.cluster.ssh_settings import ssh_settings
from bulkhead.config.inventory import Host
from bulkhead.config.places import project


def session(host: Host, command: str = "") -> int:
    """Runs the command, or a login shell, and returns its exit code."""
    terminal = ["-t"] if sys.stdin.isatty() and sys.stdout.isatty() else []
    ssh = ["ssh", *terminal, "-o", "LogLevel=ERROR", *ssh_settings(host).arguments, "--", host.address]
    return subprocess.run([*ssh, *filter(None, [command])], cwd=project(), check=False).returncode
