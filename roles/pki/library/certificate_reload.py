"""Ansible module: makes the running services of a host load its renewed certificate.

A host can be in several tiers, and a tier's play needs the services of other tiers. So this reloads every
service of the host, whichever play renewed the certificate. It never fails: the role that would repair a
broken service has not run yet. It warns instead, and keeps the `.previous` files of node_certificate, so that
the next run tries again and `bulkhead status` still reports their expiry.
"""

from __future__ import annotations

import re
import ssl
import time
from collections.abc import Callable
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

PER_APPLICATION = ("bulkhead-metrics", "request-queue", "valkey-server", "valkey-watch")
PATRONI_SETTINGS = Path("/etc/patroni/config.yml")
PATRONI_SECONDS = 60
# rabbitmqctl connects over TLS, so it rejects a broker whose certificate has expired. Erlang notices changed
# PEM files by itself every two minutes.
RABBITMQ_SECONDS = 180


class ReloadError(Exception):
    """A service did not load the certificate."""


class Services:
    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        directory = Path(module.params["directory"])
        self.certificate = directory / "node.crt"
        self.previous_certificate = directory / "node.crt.previous"
        self.previous_authorities = directory / "ca.crt.previous"

    def run(self, *command: str) -> str:
        code, output, error = self.module.run_command(list(command))
        if code:
            raise ReloadError(" ".join((error or output).split())[:300] or f"exit code {code}")
        return str(output)

    def running(self) -> set[str]:
        states = "--state=active,activating,reloading"
        units = self.run("systemctl", "list-units", "--type=service", states, "--plain", "--no-legend")
        return {line.split()[0].removesuffix(".service") for line in units.splitlines()}

    def has_expired(self, file: Path) -> bool:
        command = ["openssl", "x509", "-noout", "-checkend", "0", "-in", str(file)]
        return file.exists() and self.module.run_command(command)[0] != 0

    def actions(self) -> dict[str, Callable[[str], object]]:
        """How to reload each unit. etcd reads its certificate at every new connection."""
        actions: dict[str, Callable[[str], object]] = {}
        if self.has_expired(self.previous_authorities):
            # It reads the CAs only when it starts. Role etcd restarts one member at a time, which needs the
            # quorum that an expired CA has broken.
            actions["etcd"] = self.restart
        if self.previous_authorities.exists():
            actions["valkey-watch"] = self.restart
        return actions | {
            "bulkhead-journal-tls": self.restart,
            "bulkhead-journal-upload": self.restart,
            "bulkhead-metrics": self.restart,
            "haproxy": self.reload,
            "request-queue": self.reload,
            "garage-proxy": self.reload,
            "pgbackrest": self.reload,
            "pgbouncer": self.reload,
            "prometheus-alertmanager": self.restart,  # its cluster reads the CAs only when it starts
            "restic-rest-server": self.restart,
            "valkey-server": self.reload_valkey,
            "patroni": self.reload_patroni,
            "rabbitmq-server": self.reload_rabbitmq,
        }

    def reload(self, unit: str) -> None:
        self.run("systemctl", "reload", unit)

    def restart(self, unit: str) -> None:
        self.run("systemctl", "restart", "--no-block", unit)

    def reload_valkey(self, unit: str) -> None:
        program = "/usr/local/lib/bulkhead/" + unit.replace("-server", "-member", 1).replace("@", "-")
        self.run(program, "call", "CONFIG", "SET", "tls-cert-file", str(self.certificate))

    def reload_patroni(self, unit: str) -> None:
        """Patroni reloads itself and PostgreSQL in its next HA loop, and role postgres needs its API."""
        self.reload(unit)
        listen = re.search(r"^restapi:\n +listen: (\S+):(\d+)$", PATRONI_SETTINGS.read_text(), re.MULTILINE)
        if listen is None:
            raise ReloadError(f"{PATRONI_SETTINGS} has no listen address for the REST API")
        wanted = self.run("openssl", "x509", "-in", str(self.certificate))

        def check() -> None:
            if ssl.get_server_certificate((listen[1], int(listen[2])), timeout=5).split() != wanted.split():
                raise ReloadError("its REST API still serves the previous certificate")

        retry(check, PATRONI_SECONDS)

    def reload_rabbitmq(self, _unit: str) -> None:
        expired = any(map(self.has_expired, (self.previous_certificate, self.previous_authorities)))
        command = ("rabbitmqctl", "--silent", "eval", "ssl:clear_pem_cache().")
        retry(lambda: self.run(*command), RABBITMQ_SECONDS if expired else 0, pause_seconds=10)


def retry(action: Callable[[], object], seconds: float, pause_seconds: float = 1) -> None:
    deadline = time.monotonic() + seconds
    while True:
        try:
            action()
        except (ReloadError, OSError):
            if time.monotonic() >= deadline:
                raise
            time.sleep(pause_seconds)  # polling interval
        else:
            return


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "directory": {"type": "path", "required": True},
            "host": {"type": "str", "required": True},
        },
        supports_check_mode=True,
    )
    services = Services(module)
    running = services.running()
    actions = {
        unit: action
        for name, action in services.actions().items()
        for unit in sorted(running)
        if unit == name or (name in PER_APPLICATION and unit.startswith((f"{name}-", f"{name}@")))
    }
    # After an expiry, workers may be waiting long between retries. Role release notices changed CAs itself.
    is_affected = services.has_expired(services.previous_certificate)
    result = {"changed": True, "units": list(actions), "affects_application": is_affected}
    if module.check_mode:
        module.exit_json(**result)
    complete = True
    for unit, action in actions.items():
        try:
            action(unit)
        except (ReloadError, OSError) as error:
            complete = False
            module.warn(
                f"{module.params['host']}: {unit} did not load the new certificate: {error}. "
                f"The next converge tries again. See `journalctl -u {unit}`."
            )
    if complete:
        services.previous_certificate.unlink(missing_ok=True)
        services.previous_authorities.unlink(missing_ok=True)
    module.exit_json(**result)


if __name__ == "__main__":
    main()
