"""The violations that `bulkhead lb.invariants` reports."""

import json
from dataclasses import replace

import pytest
from balancer_fakes import EVERYWHERE, MACS, Balancers
from cluster_fakes import inventory, server, statistics

from bulkhead.operations.tiers.load_balancers import invariants
from bulkhead.operations.tiers.load_balancers.invariants import INVARIANTS, Observations, neighbours_agree
from bulkhead.operations.tiers.load_balancers.neighbours import NeighbourTable, parse

V1 = EVERYWHERE[0].address  # on lb1


@pytest.fixture
def observed() -> Observations:
    pair = Balancers()
    neighbour_tables = {name: NeighbourTable(frozenset({mac}), {}) for name, mac in MACS.items()}
    return Observations(EVERYWHERE, pair.inspect(), pair.hand_over_states(), neighbour_tables, pair.command)


def broken(observed: Observations) -> list[str]:
    return [violation.message for judge in INVARIANTS.values() for violation in judge(observed)]


def test_healthy_pair_has_no_violations(observed: Observations) -> None:
    knows = NeighbourTable(frozenset({MACS["app1"]}), {V1: MACS["lb1"]})
    assert broken(replace(observed, neighbour_tables={**observed.neighbour_tables, "app1": knows})) == []


def test_host_without_a_neighbour_entry_is_no_violation(observed: Observations) -> None:
    assert not list(
        neighbours_agree(
            replace(
                observed,
                neighbour_tables={**observed.neighbour_tables, "app1": NeighbourTable(frozenset(), {})},
            )
        )
    )


def test_two_owners_and_none(observed: Observations) -> None:
    nodes = {
        "lb1": observed.nodes["lb1"],
        "lb2": replace(observed.nodes["lb2"], addresses=frozenset({V1})),
    }
    first, second = broken(replace(observed, nodes=nodes))
    assert "public1 (192.0.2.101) has 2 owners: lb1 and lb2" in first
    assert "public2 (192.0.2.102) has 0 owners: none" in second


def test_stale_neighbour_entry_is_a_violation(observed: Observations) -> None:
    stale = NeighbourTable(frozenset({MACS["app1"]}), {V1: MACS["lb2"]})
    (message,) = broken(replace(observed, neighbour_tables={**observed.neighbour_tables, "app1": stale}))
    assert "public1 (192.0.2.101) is on lb1, but app1 would send its packets to another host" in message


def test_load_balancers_that_differ(observed: Observations) -> None:
    drained = replace(observed.nodes["lb2"], haproxy=statistics([server("pool_web", "app1", drained=True)]))
    states = {**observed.states, "lb2": replace(observed.states["lb2"], configuration={"haproxy.cfg": "b"})}
    messages = broken(replace(observed, states=states, nodes={**observed.nodes, "lb2": drained}))
    assert messages == [
        "lb1 and lb2 differ in haproxy.cfg",
        "lb1 and lb2 have different drained servers: pool_web/app1",
    ]


def test_unresponsive_haproxy_is_not_compared(observed: Observations) -> None:
    drained = replace(observed.nodes["lb2"], haproxy=statistics([server("pool_web", "app1", drained=True)]))
    nodes = {"lb1": replace(observed.nodes["lb1"], haproxy=None), "lb2": drained}
    assert broken(replace(observed, nodes=nodes)) == [
        "lb1: its HAProxy does not report which servers are drained"
    ]


def test_no_load_balancers_at_all(observed: Observations) -> None:
    assert broken(Observations((), {}, {}, observed.neighbour_tables, observed.command)) == []


def test_certificates_and_rules(observed: Observations) -> None:
    states = {
        **observed.states,
        "lb2": replace(observed.states["lb2"], certificates={"a.pem": 0}, missing=("no rules",)),
    }
    messages = broken(replace(observed, states=states))
    assert messages == ["lb2: certificate a.pem has expired, or expires within 1 day", "lb2: no rules"]


def test_neighbour_table_is_parsed() -> None:
    links = [{"ifname": "lo"}, {"ifname": "eth0", "address": MACS["app1"]}]
    neighbours = [
        {"dst": V1, "lladdr": MACS["lb1"], "state": ["STALE"]},
        {"dst": "192.0.2.50", "state": ["FAILED"]},
        {"dst": "192.0.2.51", "lladdr": MACS["lb2"], "state": ["FAILED"]},
    ]
    assert parse(f"{json.dumps(links)}\n{json.dumps(neighbours)}\n") == NeighbourTable(
        frozenset({MACS["app1"]}), {V1: MACS["lb1"]}
    )


@pytest.mark.parametrize("healthy", [True, False])
def test_output_lists_invariants_with_hints(
    healthy: bool, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    pair = Balancers()
    pair.neighbours = {} if healthy else {"app1": {V1: MACS["lb2"]}}
    monkeypatch.setattr(invariants, "LoadBalancers", lambda *_: pair)
    code = invariants.run(inventory(), None)  # type: ignore[arg-type]  # uses the fake pair
    output = capsys.readouterr().out
    assert code == (0 if healthy else invariants.BROKEN)
    assert ("!! every host sends packets to the owner" in output) == (not healthy)
    hint = "     Flush the stale neighbour entry: ssh app1 sudo ip neighbour flush nud all to 192.0.2.101"
    assert (hint in output) == (not healthy)
    assert f"3 of 4 hosts responded; problems: {0 if healthy else 1}." in output
