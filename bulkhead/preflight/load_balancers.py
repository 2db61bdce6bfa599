"""Rules for load balancers that lack a public or an internal virtual IP (VIP)."""

from collections.abc import Iterator, Mapping

from bulkhead.config import site
from bulkhead.config.applications import SITE_PASSWORD
from bulkhead.config.problem import Problem, listed
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.cluster import Cluster


def check(cluster: Cluster) -> list[Problem]:
    vips = cluster.variable("virtual_addresses", [])
    # Other rules report an empty group and an invalid list.
    if not cluster.group("load_balancers") or cluster.is_broken("virtual_addresses"):
        return []
    if not isinstance(vips, list) or not all(isinstance(vip, Mapping) for vip in vips):
        return []
    problems = [*_site(cluster), *_public_hosts(cluster, has_vips=bool(vips))]
    if all(vip.get("kind") == "public" for vip in vips):
        problems += _local_haproxy(cluster, has_vips=bool(vips))
    if not vips:
        problems += _listen_ports(cluster)
    if (script := cluster.variable("floating_ip_script")) and (not vips or cluster.variable("cloud")):
        message = "`cloud` moves the addresses already" if vips else "there is no virtual IP for it to move"
        hint = "Remove it." if vips else "Add the floating IP to virtual_addresses (docs/load-balancers.md)."
        problems.append(Problem(cluster.where("floating_ip_script", script), message, str(script), hint))
    return problems


def _site(cluster: Cluster) -> Iterator[Problem]:
    names = cluster.variable("public_names")
    if isinstance(names, list) and names and (first := str(names[0])).startswith("*."):
        message = f"the first name cannot be the wildcard {first}, because health checks request it"
        hint = f"Put a plain name first: [{first[2:]}, '{first}']"
        yield Problem(cluster.where("public_names", names), message, first, hint)
    if (login := cluster.variable("site_login")) and not cluster.variable(SITE_PASSWORD):
        hint = f"Run: {cluster.command_line('secrets.set', SITE_PASSWORD)}"
        yield Problem(cluster.where("site_login", login), "it has no password", SITE_PASSWORD, hint)
    if isinstance(page := cluster.variable("maintenance_page"), str):
        try:
            site.project_page(page)
        except ValueError as error:
            hint = f"Use an HTML file of up to {site.MAX_PAGE_BYTES:,} bytes."
            yield Problem(cluster.where("maintenance_page", page), str(error), page, hint)


def _public_hosts(cluster: Cluster, *, has_vips: bool) -> Iterator[Problem]:
    balancers = cluster.group("load_balancers")
    private = [host for host in balancers if cluster.hosts[host].get("accepts_public_traffic") is False]
    if not private:
        return
    where = f"hosts.{private[0]}.accepts_public_traffic"
    if has_vips:
        message = f"cannot be false on {listed(private)}: every load balancer can get a virtual IP"
        yield Problem(where, message, "false", "Remove it.")
    elif len(private) == len(balancers):
        message = "no load balancer accepts public traffic"
        yield Problem(where, message, "false", "Remove it from the hosts that serve your users.")


def _local_haproxy(cluster: Cluster, *, has_vips: bool) -> Iterator[Problem]:
    clients = (
        host for group, tier in TIERS.items() if tier.runs_application for host in cluster.group(group)
    )
    lacking = [host for host in dict.fromkeys(clients) if host not in cluster.group("load_balancers")]
    if not lacking:
        return
    group = cluster.group_name("load_balancers")
    private = "" if has_vips else " With `accepts_public_traffic: false`, a host serves no users."
    yield Problem(
        f"group {group}",
        f"without a virtual IP of kind internal, the application needs an HAProxy on {listed(lacking)}",
        "internal",
        f"Add {listed(lacking)} to {group}.{private} Or add a virtual IP with `kind: internal`.",
    )


def _listen_ports(cluster: Cluster) -> Iterator[Problem]:
    """HAProxy listens on all addresses of its host, so nothing else there can use a public port."""
    application = cluster.application
    if application is None:
        return
    balancers = set(cluster.group("load_balancers"))
    taken = {cluster.hosts[host].get("ansible_port", 22): "SSH" for host in balancers}
    for group, tier in TIERS.items():
        if balancers.isdisjoint(cluster.group(group)):
            continue
        if group == "app_servers":
            taken |= {pool.port: f"the pool {name}" for name, pool in application.pools.items()}
        else:
            taken |= {
                number: port.purpose
                for port in tier.all_ports
                for number in (port.first, port.last)
                if port.protocol == "tcp"
            }
    for name, pool in application.tcp_pools.items():
        if user := taken.get(pool.listen_port):
            yield Problem(
                cluster.at("pools", name, "listen_port"),
                f"the pool {name} cannot listen on {pool.listen_port}: the load balancers use it for {user}",
                str(pool.listen_port),
                "Choose a free port.",
            )
