"""The decisions of `host.add`, `host.replace` and `host.remove`."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import pytest

from bulkhead.cluster import backups, rabbitmq
from bulkhead.cluster.history import JOINED, RETIRED
from bulkhead.config.tiers import TIERS
from bulkhead.errors import RefusedError, SettingsError, UnreachableError
from bulkhead.node.postgres_backup.plan import Backup
from bulkhead.operations.commands.hosts import leftovers
from bulkhead.operations.commands.hosts.plan import (
    MEMBERSHIPS,
    Plan,
    build_plan,
    memberships_of,
    plan_tier_removal,
)
from bulkhead.operations.commands.hosts.run import names_of, tiers_in
from bulkhead.operations.skeleton.membership import ADD, REMOVE, REPLACE
from bulkhead.operations.skeleton.survey import Machine, State, Survey, retirements, without
from bulkhead.operations.tiers.databases.membership import slot_of
from bulkhead.status.host_facts import EtcdMember
from tests.unit import cluster_fakes as fakes

FIVE = ["db1", "db2", "db3", "db4", "db5"]
MORE_BROKERS = ["mq1", "mq2", "mq3", "mq4"]


def survey(
    *,
    new: Sequence[str] = (),
    dead: Sequence[str] = (),
    wiped: Sequence[str] = (),
    deleted: Sequence[str] = (),
    replicas: Sequence[str] = ("mq1", "mq2", "mq3"),
    variables: Mapping[str, Any] | None = None,
    **groups: list[str],
) -> Survey:
    """`new` hosts were never members. `wiped` ones are members on an empty machine. `deleted` ones are dead
    members that the inventory no longer has."""
    hosts = {**fakes.TIERS, **groups}
    inventory = fakes.inventory(hosts, **(variables or {}))
    down = {*dead, *wiped, *deleted}
    addresses = {name: host.node_address for name, host in inventory.everyone.items() if name not in new}
    brokers = rabbitmq.BrokerCluster(
        "mq1",
        tuple(rabbitmq.BrokerMember(name, name not in down) for name in hosts["brokers"] if name not in new),
        (fakes.queue("default", members=tuple(replicas), online=tuple(set(replicas) - down)),),
    )
    nodes = {
        name: replace(node, broker=brokers if node.broker else None)
        for name, node in fakes.facts(hosts).nodes.items()
        if name not in (*down, *new)
    }

    def machine(name: str) -> Machine:
        if name in dead:
            return Machine(State.UNREACHABLE, error=UnreachableError(name, "no SSH session."))
        if name in (*new, *wiped):
            return Machine(State.NEW)
        groups = frozenset(group for group, members in inventory.groups.items() if name in members)
        return Machine(State.ESTABLISHED, groups)

    inventory = without(inventory, deleted)
    members = [name for name in hosts["databases"] if name not in new]
    return Survey(
        inventory,
        {name: machine(name) for name in inventory.everyone},
        nodes,
        tuple(EtcdMember(number, name, addresses[name]) for number, name in enumerate(members)),
        addresses,
    )


def refusal(command: str, names: str, cluster: Survey) -> str:
    with pytest.raises(RefusedError) as refused:
        build_plan(command, names_of(names), cluster)
    return str(refused.value)


def test_every_tier_has_a_membership() -> None:
    assert sorted(kind.group for kind in MEMBERSHIPS) == sorted(TIERS)


def test_new_host_is_announced_converged_and_joined() -> None:
    cluster = survey(app_servers=["app1", "app2", "app3"], new=["app3"])
    assert build_plan(ADD, ["app3"], cluster) == Plan(announce=True, converge=True, join=("app3",))


def test_all_new_hosts_join_because_the_converge_sets_them_up() -> None:
    assert build_plan(ADD, ["db4"], survey(databases=FIVE, new=["db4", "db5"])).join == ("db4", "db5")


def test_unreachable_host_is_left_out_of_the_converge() -> None:
    assert build_plan(REPLACE, ["app1"], survey(wiped=["app1"], dead=["worker2"])).skipped == ("worker2",)


def test_member_cannot_join_while_another_is_down() -> None:
    cluster = survey(databases=FIVE, new=["db4", "db5"], dead=["db3"])
    assert "db3 is down" in refusal(ADD, "db4,db5", cluster)


def test_adding_a_member_without_data_points_to_replace() -> None:
    assert "bulkhead host.replace db2" in refusal(ADD, "db2", survey(wiped=["db2"]))


def test_adding_beside_a_member_outside_the_inventory_points_to_remove() -> None:
    cluster = survey(brokers=MORE_BROKERS, new=["mq4"], deleted=["mq3"])
    assert "bulkhead host.remove mq3" in refusal(ADD, "mq4", cluster)


def test_replacement_loses_its_old_membership_first() -> None:
    plan = build_plan(REPLACE, ["db2", "mq3"], survey(wiped=["db2", "mq3"]))
    assert (set(plan.forget), plan.join, plan.announce) == ({"db2", "mq3"}, ("db2", "mq3"), False)


def test_interrupted_replacement_keeps_its_new_membership() -> None:
    cluster = survey()
    machines = {**cluster.machines, "db2": Machine(State.NEW, frozenset({"databases"}))}
    assert build_plan(REPLACE, ["db2"], replace(cluster, machines=machines)) == Plan(
        converge=True, join=("db2",)
    )


def test_replacement_at_another_address_is_announced() -> None:
    cluster = survey(wiped=["lb1"])
    assert build_plan(
        REPLACE, ["lb1"], replace(cluster, addresses={**cluster.addresses, "lb1": "192.0.2.9"})
    ).announce


def test_live_host_is_retired_before_its_replacement() -> None:
    assert build_plan(REPLACE, ["db2"], survey()) == Plan(retire=("db2",))


def test_replacement_needs_a_machine() -> None:
    assert "Install Debian" in refusal(REPLACE, "db2", survey(dead=["db2"]))


def test_old_machine_that_still_runs_is_refused() -> None:
    cluster = replace(survey(wiped=["lb1"]), strays={"lb1": "192.0.2.9"})
    assert "192.0.2.9" in refusal(REPLACE, "lb1", cluster)


def test_first_run_of_a_removal_does_not_converge() -> None:
    assert build_plan(REMOVE, ["app1"], survey()) == Plan(retire=("app1",))
    assert build_plan(REMOVE, ["app1"], survey(dead=["app1"])) == Plan(forget=("app1",))


def test_member_outside_the_inventory_is_removed_and_its_successor_joins() -> None:
    cluster = survey(databases=FIVE[:4], new=["db4"], deleted=["db3"])
    assert build_plan(REMOVE, ["db3"], cluster) == Plan(
        forget=("db3",), announce=True, converge=True, join=("db4",)
    )


def test_downtime_is_announced_only_for_fewer_databases() -> None:
    def tiers(cluster: Survey) -> list[str]:
        return [tier.group for tier in memberships_of(cluster) if tier.downtime()]

    assert tiers(survey(databases=FIVE[:4], new=["db4"], deleted=["db1"])) == []
    assert tiers(survey(new=["mq2", "mq3"], replicas=["mq1"])) == []
    five = survey(databases=FIVE, deleted=FIVE[3:])
    assert tiers(five) == ["databases"]
    retired = {name: {"groups": ["databases"]} for name in FIVE[3:]}
    assert tiers(replace(five, etcd_members=five.etcd_members[:3], retired=retired)) == ["databases"]


def test_five_members_shrink_to_three() -> None:
    assert build_plan(REMOVE, ["db4", "db5"], survey(databases=FIVE, dead=["db5"])) == Plan(
        ("db5",), ("db4",)
    )


@pytest.mark.parametrize(
    ("command", "names", "cluster", "reason"),
    [
        (REMOVE, "db3", survey(), "odd number"),
        (REMOVE, "db2,db3", survey(), "lose its quorum without db3"),
        (REMOVE, "db4,db5", survey(databases=FIVE, dead=["db3"]), "lose its quorum without db5"),
        (REPLACE, "db2", survey(dead=["db3"]), "lose its quorum without db2"),
        (REPLACE, "mq2", survey(dead=["mq3"]), "lose its quorum without mq2"),
        (REPLACE, "db2,db3", survey(wiped=["db2", "db3"]), "no quorum"),
        (REPLACE, "db1", survey(wiped=["db1"]), "no primary"),
        (REPLACE, "db1", survey(databases=["db1"]), "No other database host"),
        (REPLACE, "db1", survey(databases=["db1"], wiped=["db1"]), "bulkhead recover"),
        (REPLACE, "mq2", survey(replicas=["mq2"]), "queue default"),
        (REMOVE, "app1,app2", survey(), "too few hosts"),
        (REMOVE, "app1", survey(dead=["app2"]), "No other application server"),
        (REMOVE, "lb1", survey(), "too few hosts"),
        (REMOVE, "lb1", survey(load_balancers=["lb1", "lb2", "lb3"]), "owner: lb2"),
        (REMOVE, "builder1", survey(builders=["builder1", "builder2"]), "only backups"),
        (REPLACE, "db2", survey(builders=["db1"]), "only backups"),
        (REPLACE, "cache1", survey(caches=["cache1", "cache2"]), "has the data"),
        (REMOVE, "worker1", survey(witnesses=["worker1", "db1", "db2"]), "needs 3"),
    ],
)
def test_unsafe_change_is_refused(command: str, names: str, cluster: Survey, reason: str) -> None:
    assert reason in refusal(command, names, cluster)


def test_filer_leaves_only_without_volumes() -> None:
    def cluster(state: str) -> Survey:
        volumes = [{"id": "volume1", "filer": "nfs1", "state": state}]
        return survey(filers=["nfs1", "nfs2"], variables={"volumes": volumes})

    assert "volumes.evacuate volume1" in refusal(REMOVE, "nfs1", cluster("read_only"))
    assert "`volumes`" in refusal(REMOVE, "nfs1", cluster("retired"))
    assert build_plan(REMOVE, ["nfs2"], cluster("active")).retire == ("nfs2",)


def test_backup_host_leaves_once_another_has_a_backup() -> None:
    cluster = survey(backups=["backup1", "backup2"])
    assert "db.backup --full" in refusal(REMOVE, "backup1", cluster)
    # Only its existence matters, so every field is None.
    backup = Backup(**dict.fromkeys(Backup.__dataclass_fields__))  # type: ignore[arg-type]
    state = backups.HostBackups(
        1, True, 0, (backups.Repository("backup2", (backup,), 1, None, "", ""),), None, None
    )
    nodes = {**cluster.nodes, "db1": replace(cluster.nodes["db1"], backups=state)}
    assert build_plan(REMOVE, ["backup1"], replace(cluster, nodes=nodes)).retire == ("backup1",)


def test_unknown_name_is_an_error_unless_the_ledger_has_it() -> None:
    with pytest.raises(SettingsError):
        build_plan(REMOVE, ["app7"], survey())
    assert build_plan(REMOVE, ["app7"], replace(survey(), retired={"app7": {}})).converge


def test_join_cancels_a_retirement() -> None:
    events = [("3", JOINED, "app1"), ("1", RETIRED, "app1"), ("2", RETIRED, "app2")]
    assert list(retirements({"at": at, "event": event, "host": host} for at, event, host in events)) == [
        "app2"
    ]


def test_leftovers_have_the_expiry_and_the_keys_of_the_hosts_tiers() -> None:
    retired = {"db3": {"expires": "2029-03-25", "groups": ["databases"], "stopped": True}}
    text = "\n".join(leftovers.lines(replace(survey(), retired=retired), ["db3"]))
    assert ["2029-03-25" in text, "postgres_backup_key" in text, "application_secrets" in text] == [1, 1, 0]


def test_erased_host_has_no_leftovers() -> None:
    assert leftovers.lines(replace(survey(), retired={"db3": {"erased": True}}), ["db3"]) == []


def test_slot_names_follow_patroni() -> None:
    assert slot_of("DB-1.example") == "db_1_example"


def test_host_leaves_one_tier_and_keeps_the_others() -> None:
    cluster = survey(databases=FIVE[:4], new=["db4"], app_servers=["app1", "db1"])
    assert plan_tier_removal(["db1"], ["databases"], cluster) == Plan(retire=("db1",), tiers=("databases",))


def test_second_run_for_a_tier_adds_the_successor_and_forgets_nothing() -> None:
    cluster = survey(app_servers=["app2", "app3"], new=["app3"], builders=["app1"])
    plan = plan_tier_removal(["app1"], ["app_servers"], cluster)
    assert (plan.converge, plan.join, plan.forget, plan.retire) == (True, ("app3",), (), ())


def test_member_cannot_skip_the_first_run_for_a_tier() -> None:
    cluster = survey(databases=FIVE[:4], new=["db4"], app_servers=["app1", "db1"])
    groups = {**cluster.inventory.groups, "databases": ("db2", "db3", "db4")}
    cluster = replace(cluster, inventory=replace(cluster.inventory, groups=groups))
    with pytest.raises(RefusedError, match="still a member of etcd"):
        plan_tier_removal(["db1"], ["databases"], cluster)


def test_last_tier_of_a_host_needs_a_full_removal() -> None:
    with pytest.raises(RefusedError) as refused:
        plan_tier_removal(["app1"], ["app_servers"], survey())
    assert refused.value.hint.endswith("host.remove app1")


def test_application_host_keeps_its_local_haproxy() -> None:
    cluster = survey(app_servers=["lb1", "lb2"], variables={"virtual_addresses": []})
    with pytest.raises(RefusedError, match="local HAProxy"):
        plan_tier_removal(["lb1"], ["load_balancers"], cluster)


@pytest.mark.parametrize("option", ["", "database", "databases,"])
def test_unknown_tier_is_never_a_full_removal(option: str) -> None:
    with pytest.raises(SettingsError):
        tiers_in(option)
