"""Variables that every environment, host and load balancer needs."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from pydantic import BaseModel

from bulkhead.config.environment import Environment, HostVariables, LoadBalancer
from bulkhead.config.problem import Problem, listed
from bulkhead.config.schema import problems_with
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.cluster import Cluster


def check(cluster: Cluster) -> list[Problem]:
    names = (*Environment.model_fields, "application")
    common = {name: cluster.variable(name) for name in names if cluster.variable(name) is not None}
    problems = problems_with(Environment, common, "", cluster.origin)
    if "application" not in common:
        hint = "Describe it in group_vars/all/application.yml, as docs/application.md shows."
        problems.append(Problem("application", "the required application is missing", "application", hint))
    problems += _of_hosts(cluster, HostVariables, cluster.hosts)
    problems += _of_hosts(cluster, LoadBalancer, cluster.group("load_balancers"))
    problems += _ipv6(cluster)
    missing = {name for name in names if name not in common and cluster.is_broken(name)}
    return [problem for problem in problems if problem.value not in missing]


def _of_hosts(cluster: Cluster, model: type[BaseModel], hosts: Iterable[str]) -> Iterator[Problem]:
    """Reports an invalid group variable once, not for each host."""
    hosts_by_problem: dict[Problem, list[str]] = {}
    for host in hosts:
        variables = {name: value for name, value in cluster.hosts[host].items() if name in model.model_fields}
        for problem in problems_with(model, variables, "hosts.*", cluster.origin):
            if (host, problem.value) not in cluster.broken:
                hosts_by_problem.setdefault(problem, []).append(host)
    for problem, affected in hosts_by_problem.items():
        if len(affected) == 1:
            yield replace(problem, where=problem.where.replace("*", affected[0], 1))
        else:
            yield replace(problem, what=f"{problem.what} (on {listed(affected)})")


def _ipv6(cluster: Cluster) -> Iterator[Problem]:
    hosts = [host for group, tier in TIERS.items() if tier.needs_ipv4 for host in cluster.group(group)]
    addresses = {host: str(cluster.hosts[host].get("node_address")) for host in hosts}
    ipv6 = {host: address for host, address in addresses.items() if ":" in address}
    if ipv6:
        host, address = next(iter(ipv6.items()))
        yield Problem(
            cluster.where(f"hosts.{host}.node_address", cluster.hosts[host]["node_address"]),
            f"must be an IPv4 address, not {address} (on {listed(ipv6)})",
            address,
            "Set the host's IPv4 address. ansible_host and virtual IPs may be IPv6.",
        )
