"""Groups: none is empty, the number of etcd members is odd, and the witnesses are valid."""

from bulkhead.config.problem import Problem, listed
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.cluster import Cluster
from bulkhead.preflight.plays import rendered

NEEDED = tuple(group for group, tier in TIERS.items() if tier.required)
# Optional groups: without them, their plays have no hosts.
OPTIONAL = tuple(group for group in TIERS if group not in NEEDED)


def check(cluster: Cluster) -> list[Problem]:
    return _empty(cluster) + _members(cluster) + _witnesses(cluster)


def _empty(cluster: Cluster) -> list[Problem]:
    """One problem for each empty group, however many plays name it."""
    empty: dict[str, str] = {}
    for tier in NEEDED:
        if not cluster.group(tier):
            empty[cluster.group_name(tier)] = cluster.where(
                f"{tier}_group", cluster.variable(f"{tier}_group")
            )
    absent = {cluster.group_name(tier) for tier in OPTIONAL} - cluster.groups.keys()
    for play in cluster.plays:
        if rendered(play.pattern, cluster.variable) in {"localhost", *absent}:
            continue
        if not cluster.hosts_in(play):
            empty.setdefault(rendered(play.pattern, cluster.variable), play.file)
    for group, hosts in cluster.groups.items():
        if not hosts and group not in ("all", "ungrouped"):
            empty.setdefault(group, "the inventory")
    return [
        Problem(
            where,
            f"the group {group} has no hosts",
            group,
            f"Add hosts to {group} in the inventory's hosts.yml.",
        )
        for group, where in empty.items()
    ]


def _members(cluster: Cluster) -> list[Problem]:
    members = cluster.hosts_with("etcd")
    if len(members) % 2 == 1 or not members:
        return []
    return [
        Problem(
            f"group {cluster.group_name('databases')}",
            f"the number of etcd members must be odd, not {len(members)} ({listed(members)})",
            str(len(members)),
            "Add or remove a host: an even number tolerates no more failures than one fewer.",
        )
    ]


def _witnesses(cluster: Cluster) -> list[Problem]:
    """Witnesses relay which load balancer owns an address (adr/0022)."""
    members = cluster.group("witnesses")
    where = f"group {cluster.group_name('witnesses')}"
    problems = [
        Problem(
            where,
            f"{host} is a load balancer, so it cannot be a witness",
            host,
            "Use hosts of other tiers: a witness must keep running when a load balancer fails.",
        )
        for host in members
        if host in cluster.group("load_balancers")
    ]
    if members and (len(members) < 3 or len(members) % 2 == 0):
        problems.append(
            Problem(
                where,
                f"the number of witnesses must be odd and at least 3, not {len(members)} ({listed(members)})",
                str(len(members)),
                "Add or remove a host: a partitioned load balancer needs a majority of the witnesses.",
            )
        )
    return problems
