"""The network load balancer with the public addresses, and one target group for each port."""

import hashlib
from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.cluster.aws import api
from bulkhead.cluster.aws.kinds import ENVIRONMENT_TAG, Account, Fixed, Resource
from bulkhead.cluster.aws.machines import Machine, wait_until_running
from bulkhead.cluster.aws.network import MAIN, Network, Subnet
from bulkhead.cluster.cloud_model import Part, Target
from bulkhead.errors import FailedError, RefusedError
from bulkhead.node.waiting import poll_until

SERVICE = "elbv2"
LONGEST_NAME = 32
# The shortest that AWS accepts: a load balancer that fails gets no new connections after about ten seconds.
CHECK = {"HealthCheckProtocol": "TCP", "HealthCheckIntervalSeconds": 5, "HealthCheckTimeoutSeconds": 4}
# A target drains for 300 s, whether it has connections or not. AWS does not close those that remain.
WITHDRAW_SECONDS = 420
RESTORE_SECONDS = 600  # "can take a few minutes"
CHECKS = {"HealthyThresholdCount": 2, "UnhealthyThresholdCount": 2}


def full_name(environment: str, port: str = "") -> str:
    """Names may have letters, digits and hyphens, and are unique in a region."""
    name = "-".join(filter(None, ["bulkhead", environment.replace("_", "-"), port]))
    if len(name) <= LONGEST_NAME:
        return name
    return f"{name[:23]}-{hashlib.sha256(name.encode()).hexdigest()[:8]}"


def _tags(account: Account) -> list[dict[str, str]]:
    return [{"Key": ENVIRONMENT_TAG, "Value": account.environment}]


class Targets:
    """The load balancers that serve a port."""

    name = "target group"

    def find(self, account: Account) -> dict[str, Resource]:
        hosts = _names(account)
        return {
            port: Resource(
                arn, {"hosts": frozenset(hosts.get(id_, id_) for id_ in _registered(account, arn))}
            )
            for port, arn in _groups(account).items()
        }

    def create(self, account: Account, part: Part) -> Resource:
        response = account.api.settled(
            SERVICE,
            "create_target_group",
            Name=full_name(account.environment, part.name),
            Protocol="TCP",
            Port=int(part.name),
            VpcId=account.id(Network.name, MAIN),
            TargetType="instance",
            Tags=_tags(account),
            **CHECK,
            **CHECKS,
        )["TargetGroups"][0]
        return Resource(response["TargetGroupArn"], {"hosts": frozenset()})

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        """Compares instance IDs, because a replaced host keeps its name."""
        desired = {account.id(Machine.name, host): host for host in part.settings["hosts"]}
        present = _registered(account, resource.id)
        for id_ in desired.keys() - present:
            wait_until_running(account, desired[id_])
        for method, ids in (
            ("register_targets", desired.keys() - present),
            ("deregister_targets", present - desired.keys()),
        ):
            if ids:
                targets = [{"Id": id_} for id_ in sorted(ids)]
                account.api.settled(SERVICE, method, TargetGroupArn=resource.id, Targets=targets)

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        account.api.remove(SERVICE, "delete_target_group", TargetGroupArn=resource.id)


class Balancer:
    name = "load balancer"

    def find(self, account: Account) -> dict[str, Resource]:
        response = account.api.known(
            SERVICE, "describe_load_balancers", Names=[full_name(account.environment)]
        )
        balancers = {}
        for balancer in response["LoadBalancers"] if response else ():
            arn = balancer["LoadBalancerArn"]
            attributes = account.api.settled(
                SERVICE, "describe_load_balancer_attributes", LoadBalancerArn=arn
            )["Attributes"]
            across = {"Key": "load_balancing.cross_zone.enabled", "Value": "true"} in attributes
            balancers[MAIN] = Resource(arn, {"all zones": across}, {"endpoint": balancer["DNSName"]})
        return balancers

    def create(self, account: Account, part: Part) -> Resource:
        response = account.api.settled(
            SERVICE,
            "create_load_balancer",
            Name=full_name(account.environment),
            Type="network",
            Scheme="internet-facing",
            Subnets=[subnet.id for subnet in account.resources[Subnet.name].values()],
            Tags=_tags(account),
        )["LoadBalancers"][0]
        return Resource(response["LoadBalancerArn"], {"all zones": False}, {"endpoint": response["DNSName"]})

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        """With cross-zone balancing, all its addresses route to the hosts of all zones."""
        enabled = "true" if part.settings["all zones"] else "false"
        account.api.settled(
            SERVICE,
            "modify_load_balancer_attributes",
            LoadBalancerArn=resource.id,
            Attributes=[{"Key": "load_balancing.cross_zone.enabled", "Value": enabled}],
        )

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        account.api.remove(SERVICE, "delete_load_balancer", LoadBalancerArn=resource.id)


class Listener(Fixed):
    """Forwards a public port to its targets."""

    name = "listener"

    def find(self, account: Account) -> dict[str, Resource]:
        return {
            str(listener["Port"]): Resource(listener["ListenerArn"])
            for balancer in account.resources[Balancer.name].values()
            for listener in account.api.pages(
                SERVICE, "describe_listeners", "Listeners", LoadBalancerArn=balancer.id
            )
        }

    def create(self, account: Account, part: Part) -> Resource:
        response = account.api.settled(
            SERVICE,
            "create_listener",
            LoadBalancerArn=account.id(Balancer.name, MAIN),
            Protocol="TCP",
            Port=int(part.name),
            DefaultActions=[{"Type": "forward", "TargetGroupArn": account.id(Targets.name, part.name)}],
            Tags=_tags(account),
        )
        return Resource(response["Listeners"][0]["ListenerArn"])

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        """It is deleted with its load balancer."""


def targets(account: Account) -> tuple[Target, ...]:
    """The targets of all ports. One that is not a host of the environment is named by its ID."""
    groups = _groups(account)
    _find_hosts(account, groups.values())
    hosts = _names(account)
    return tuple(
        Target(hosts.get(id_, id_), int(port), health["State"], health.get("Description", ""))
        for port, arn in groups.items()
        for id_, health in _health(account, arn).items()
    )


def require_spare(account: Account, host: str) -> None:
    """Refuses if a port would have no healthy target without the host."""
    healthy = [target for target in targets(account) if target.state == "healthy"]
    if ports := {target.port for target in healthy} - {other.port for other in healthy if other.host != host}:
        raise RefusedError(
            f"{host} is the only healthy target on port {min(ports)} of AWS's load balancer, "
            "so the site would be down without it.",
            hint="Repair the other load balancers first. To see their state, run: bulkhead status",
        )


def withdraw(account: Account, host: str) -> None:
    """Routes new connections to the other hosts, and returns after the deregistration delay."""
    require_spare(account, host)
    _change(account, "deregister_targets", host, state="", seconds=WITHDRAW_SECONDS)


def restore(account: Account, host: str, *, wait: bool = True) -> None:
    """With `wait`, returns once the host gets connections again."""
    _change(account, "register_targets", host, state="healthy", seconds=RESTORE_SECONDS if wait else None)


def _change(account: Account, method: str, host: str, *, state: str, seconds: float | None) -> None:
    groups = _groups(account).values()
    _find_hosts(account, groups)
    if host not in account.resources[Machine.name]:
        raise FailedError(f"AWS lists no instance of {host}.", hint="Run: bulkhead cloud.plan")
    id_ = account.id(Machine.name, host)
    for group in groups:
        account.api.call(SERVICE, method, TargetGroupArn=group, Targets=[{"Id": id_}])
    if seconds is None:
        return

    def states() -> set[str]:
        """Empty where the host is not a target."""
        return {_health(account, group).get(id_, {}).get("State", "") for group in groups}

    last = poll_until(states, {state}.issuperset, seconds=seconds, poll_seconds=api.POLL_SECONDS)
    if last - {state}:
        raise FailedError(
            f"{host} is {', '.join(sorted(last))} in AWS's load balancer, not {state or 'removed'}, "
            f"after {seconds:g} s.",
            hint="Check its target groups in the EC2 console. `bulkhead cloud.apply` adds the host again.",
        )


def _groups(account: Account) -> dict[str, str]:
    """The ARNs of the target groups, by port."""
    groups = {}
    for port in map(str, account.cloud.ports):
        name = full_name(account.environment, port)
        if response := account.api.known(SERVICE, "describe_target_groups", Names=[name]):
            groups[port] = response["TargetGroups"][0]["TargetGroupArn"]
    return groups


def _health(account: Account, group: str) -> dict[str, Mapping[str, Any]]:
    """By instance ID."""
    response = account.api.settled(SERVICE, "describe_target_health", TargetGroupArn=group)
    return {target["Target"]["Id"]: target["TargetHealth"] for target in response["TargetHealthDescriptions"]}


def _registered(account: Account, group: str) -> set[str]:
    return {id_ for id_, health in _health(account, group).items() if health["State"] != "draining"}


def _names(account: Account) -> dict[str, str]:
    return {host.id: name for name, host in account.resources[Machine.name].items()}


def _find_hosts(account: Account, groups: Iterable[str]) -> None:
    """Reads the hosts again. If a zone's outage prevents that, adds the targets to those already known."""
    try:
        account.resources[Machine.name] = Machine().find(account)
    except FailedError:
        ids = {id_ for group in groups for id_ in _health(account, group)}
        account.resources.setdefault(Machine.name, {}).update(Machine().find_by_ids(account, ids))
