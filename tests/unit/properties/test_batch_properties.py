"""Batch plans of deploys and rollbacks, for any cluster and any batch specification."""

import itertools

from hypothesis import given
from hypothesis import strategies as st
from rollout_fakes import NEW, OLD, TARGET, balancers, node

from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, make_plan, sizes
from bulkhead.operations.tiers.app_servers.pools import ServerPool

PERCENTAGES = st.integers(1, 100).map("{}%".format)
SPECS = st.lists(st.integers(1, 20).map(str) | PERCENTAGES, min_size=1, max_size=4).map(",".join)
# The release of each server, and its state on the load balancers.
SERVERS = st.lists(
    st.tuples(st.sampled_from([OLD, NEW, None]), st.sampled_from(["up", "up", "down", "drained"])),
    min_size=1,
    max_size=12,
)


@given(st.integers(0, 500), SPECS)
def test_batches_cover_all_hosts_and_none_is_empty(total: int, spec: str) -> None:
    counts = sizes(total, spec)
    assert sum(counts) == total
    assert all(count > 0 for count in counts)


@given(st.integers(1, 500), st.integers(1, 20), SPECS)
def test_canary_has_the_requested_size(total: int, canary: int, spec: str) -> None:
    assert sizes(total, f"{canary},{spec}")[0] == min(canary, total)


@given(st.integers(1, 500), st.lists(st.integers(1, 100), min_size=1, max_size=4).map(sorted))
def test_batch_ends_at_each_percentage_rounded_up(total: int, percentages: list[int]) -> None:
    boundaries = itertools.accumulate(sizes(total, ",".join(f"{percent}%" for percent in percentages)))
    assert set(boundaries) == {-(-total * percent // 100) for percent in [*percentages, 100]}


@given(st.sampled_from([DEPLOY, ROLLBACK]), SERVERS, st.integers(0, 3), st.integers(0, 4), SPECS, PERCENTAGES)
def test_plan_switches_each_outdated_host_once_and_keeps_min_healthy(
    operation: str,
    states: list[tuple[str | None, str]],
    worker_count: int,
    min_healthy: int,
    spec: str,
    at_once: str,
) -> None:
    servers = {f"app{number}": state for number, state in enumerate(states)}
    workers = [f"worker{number}" for number in range(worker_count)]
    hosts = {name: node(name, release) for name, (release, _) in servers.items()}
    hosts |= {name: node(name, has_pools=False) for name in workers}
    up, down, drained = (
        [name for name, (_, state) in servers.items() if state == kind] for kind in ("up", "down", "drained")
    )
    plan = make_plan(
        operation,
        TARGET,
        hosts,
        [ServerPool("web", 8001, min_healthy, 60, ("/",))],
        balancers(list(servers), down=down, drained=drained),
        batches=spec,
        at_once=at_once,
        held=frozenset((name, "web") for name in drained),
    )

    assert sorted(plan.hosts) == sorted(name for name, host in hosts.items() if host.current != NEW)
    assert all(1 <= batch.at_once <= len(batch.hosts) for batch in plan.batches)

    # Workers get a release before the servers, and lose it after them.
    outdated = [name for name in plan.hosts if name in servers]
    assert list(plan.hosts) == (workers + outdated if operation == DEPLOY else outdated + workers)
    # A drained server gets no traffic, so it is a canary only if no other is left.
    assert outdated == sorted(outdated, key=lambda name: name in drained)

    if any(hosts[name].current for name in outdated):  # new hosts serve nobody, and switch all at once
        for batch in (batch for batch in plan.batches if batch.pools):
            assert batch.at_once <= max(1, len(servers) * int(at_once[:-1]) // 100)
            draining = min(batch.at_once, len({*batch.hosts} & {*up} - plan.swapped))
            assert not draining or len(up) - draining >= max(1, min_healthy)
