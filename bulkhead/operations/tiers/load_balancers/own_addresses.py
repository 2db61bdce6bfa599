"""How a load balancer without virtual IPs (VIPs) leaves service and returns.

Nothing moves. Its health URL fails, and DNS or the provider's load balancer sends clients to the others.
"""

import shlex
import time
from collections.abc import Callable, Sequence

from bulkhead.cluster.programs import Program
from bulkhead.config.inventory import Inventory
from bulkhead.config.tiers import DNS_UNIT
from bulkhead.errors import FailedError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.facade import Facade
from bulkhead.operations.skeleton.service import POLL_SECONDS, START_SECONDS, STATUS, Report, Service
from bulkhead.operations.tiers.load_balancers.failover import DRAIN_SECONDS

HAPROXY_DRAIN = Program("haproxy-drain")
CHECK_HAPROXY = "haproxy -c -f /etc/haproxy/haproxy.cfg -f /etc/haproxy/users.cfg"
NOTICE_SECONDS = 60
COMMAND_SECONDS = 60
DNS_SECONDS = 120
PROPAGATION_SECONDS = 10  # from a provider's API to its name servers
DNS_LOG = f"bulkhead logs load_balancers --unit {DNS_UNIT}"
# A connection that HAProxy has closed may still have most of a response to send.
OPEN_CONNECTIONS = "ss --no-header --tcp --numeric state established state fin-wait-1 state close-wait"


class OwnAddresses(Facade):
    group = "load_balancers"


class OwnAddressService(Service):
    def __init__(self, inventory: Inventory, hosts: Facade, *, seconds: int | None = None) -> None:
        """`seconds`: how long connections may take to finish."""
        super().__init__("load_balancers", (host.name for host in inventory.hosts("load_balancers")))
        self._hosts = hosts
        self._public = [address.owner for address in inventory.own_addresses]
        self._in_dns = inventory.dns_failover_hosts
        self._seconds = DRAIN_SECONDS if seconds is None else seconds
        self._notice_seconds = int(inventory.variables.get("lb_drain_notice_seconds", NOTICE_SECONDS))
        pools = (inventory.application.get("pools") or {}).values()
        self._ports = [80, 443, *(pool["listen_port"] for pool in pools if pool.get("listen_port"))]

    def order(self) -> list[str]:
        """Empty, so that a host's other tiers decide the order and the database's primary comes last."""
        return []

    def check(self, hosts: Sequence[str]) -> list[str]:
        super().check(hosts)
        if set(hosts).isdisjoint(self._public):
            return []
        if len(self._public) == 1:
            return [f"Downtime: the site is down while {self._public[0]}, the only load balancer, restarts."]
        if self._in_dns:
            return [
                "A load balancer leaves DNS first, and waits for the records' TTL. Its connections then have "
                f"up to {self._seconds} s to finish."
            ]
        return [
            f"A load balancer's health URL fails for {self._notice_seconds} s first. Its connections then "
            f"have up to {self._seconds} s to finish. Clients that ignore the URL fail while it is stopped."
        ]

    def require_spare(self, host: str) -> None:
        if host not in self._public or len(self._public) == 1:
            return
        nodes = self._hosts.inspect()
        if not any(
            nodes[name].alive and not nodes[name].public_drained for name in self._public if name != host
        ):
            raise RefusedError(f"Every load balancer other than {host} is down or drained.", hint=STATUS)
        errors = [node.dns_failover["error"] for node in nodes.values() if node.dns_failover]
        if errors and all(errors):
            raise RefusedError(f"{host} cannot leave DNS: {errors[0]}.", hint=DNS_LOG)

    def leave(self, host: str, report: Report) -> None:
        if host not in self._public or len(self._public) == 1:
            return
        node = self._hosts.inspect()[host]
        if not node.public_drained:
            report.claim(self.group, ["public"])
            self._hosts.work(host, HAPROXY_DRAIN.command("on"), COMMAND_SECONDS)
            if node.alive and host not in self._in_dns:
                self._wait_for_notice("its health URL fails", report)
        if node.alive and host in self._in_dns:  # also if it was drained: that wait may have been interrupted
            seconds = self._wait_for_dns(host, report, published=False) + PROPAGATION_SECONDS
            report(f"it has left DNS; waiting {seconds} s for cached records to expire")
            time.sleep(seconds)  # resolvers cannot be observed
        if node.alive:
            self._finish_connections(host, report)

    def rejoin(self, host: str, report: Report) -> None:
        if not report.claims.get(self.group):
            return
        self.wait_healthy(host)
        self._hosts.work(host, HAPROXY_DRAIN.command("off"), COMMAND_SECONDS)
        if host in self._in_dns:
            self._wait_for_dns(host, report, published=True)
        elif host in self._public and len(self._public) == 2:  # or the next drain could cause downtime
            self._wait_for_notice("its health URL passes", report)

    def wait_healthy(self, host: str) -> None:
        if not poll_until(
            lambda: self._hosts.inspect()[host].alive, seconds=START_SECONDS, poll_seconds=POLL_SECONDS
        ):
            raise FailedError(
                f"HAProxy does not respond on {host} after {START_SECONDS:g} s.",
                hint=f"bulkhead logs {host} --unit haproxy",
            )

    def after_upgrade(self, host: str) -> None:
        self._hosts.work(host, CHECK_HAPROXY, COMMAND_SECONDS)

    def abandon(self, host: str, say: Callable[[str], None]) -> str:
        return f"Return it to service: bulkhead lb.undrain {host}" if host in self._public else ""

    def _wait_for_dns(self, host: str, report: Report, *, published: bool) -> int:
        """Returns the records' TTL."""

        def ttls() -> list[int]:
            states = (node.dns_failover for node in self._hosts.inspect().values())
            known = [state for state in states if state.get("published") is not None]
            is_done = all((host in state["published"]) == published for state in known)
            return [state["ttl"] for state in known if is_done]

        change = "return to" if published else "leave"
        report(f"waiting for it to {change} DNS")
        if not (result := poll_until(ttls, seconds=DNS_SECONDS, poll_seconds=3)):
            errors = {node.dns_failover.get("error") for node in self._hosts.inspect().values()}
            causes = "".join(f"\n  DNS failover: {error}" for error in sorted(filter(None, errors)))
            raise FailedError(f"{host} did not {change} DNS within {DNS_SECONDS} s.{causes}", hint=DNS_LOG)
        return max(result)

    def _wait_for_notice(self, change: str, report: Report) -> None:
        report(f"{change}; waiting {self._notice_seconds} s for clients to follow")
        time.sleep(self._notice_seconds)  # nothing reports when DNS caches or the provider have followed

    def _finish_connections(self, host: str, report: Report) -> None:
        """Waits only for connections that are open now. Clients that ignore the health URL keep opening new
        ones."""
        old = self._connections(host)
        if not old:
            return
        # The old worker asks each busy keep-alive connection to close.
        self._hosts.work(host, "systemctl reload haproxy", COMMAND_SECONDS)
        report(f"waiting for open connections: {len(old)}")
        remaining = poll_until(
            lambda: old & self._connections(host),
            lambda connections: not connections,
            seconds=self._seconds,
            poll_seconds=POLL_SECONDS,
        )
        if remaining:
            report(f"connections still open at the deadline: {len(remaining)}")

    def _connections(self, host: str) -> set[tuple[str, ...]]:
        """Both ends of every connection on a public port."""
        ports = " or ".join(f"sport = :{int(port)}" for port in self._ports)
        output = self._hosts.work(host, f"{OPEN_CONNECTIONS} {shlex.quote(f'( {ports} )')}", COMMAND_SECONDS)
        return {tuple(line.split()[3:5]) for line in output.splitlines()}
