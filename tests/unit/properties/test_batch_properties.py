"""Batch plans of deploys and rollbacks, for any cluster and any batch specification."""

import itertools

from hypothesis import given
from hypothesis import strategies as st
from rollout_fakes import NEW, OLD, TARGET, node

from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, build_plan, parts_of, sizes

PERCENTAGES = st.integers(1, 100).map("{}%".format)
SPECS = st.lists(st.integers(1, 20).map(str) | PERCENTAGES, min_size=1, max_size=4).map(",".join)
# Each host's release, tiers, and whether it is drained.
HOSTS = st.lists(
    st.tuples(
        st.sampled_from([OLD, NEW, None]),
        st.sampled_from(["pools", "workers", "pools workers"]),
        st.booleans(),
    ),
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


@given(st.sampled_from([DEPLOY, ROLLBACK]), HOSTS, SPECS, PERCENTAGES)
def test_waves_switch_each_outdated_part_once_and_in_order(
    operation: str, states: list[tuple[str | None, str, bool]], spec: str, at_once: str
) -> None:
    hosts = {
        f"host{number}": node(
            f"host{number}", release, has_pools="pools" in parts, has_queues="workers" in parts
        )
        for number, (release, parts, _) in enumerate(states)
    }
    drained = [name for name, (*_, is_drained) in zip(hosts, states, strict=True) if is_drained]
    plan = build_plan(operation, TARGET, hosts, batches=spec, at_once=at_once, drained=drained)
    flips = [(batch.part, host) for wave in plan.waves for batch in wave for host in batch.hosts]

    parts = {name: parts.split() for name, (_, parts, _) in zip(hosts, states, strict=True)}
    assert sorted(flips) == sorted(
        (part, name) for name in hosts if hosts[name].current != NEW for part in parts[name]
    )
    # Workers get a release before the servers, and lose it after them.
    assert flips == sorted(flips, key=lambda flip: flip[0], reverse=operation == DEPLOY)
    # A drained server gets no traffic, so it is a canary only if no other is left.
    servers = [host for part, host in flips if part == "pools"]
    assert servers == sorted(servers, key=drained.__contains__)

    if any(hosts[name].current for name in plan.hosts):  # new hosts serve nobody, and switch all at once
        for wave, part in itertools.product(plan.waves, ("pools", "workers")):
            total = sum(part in own for own in parts.values())
            together = sum(part in own for own in parts_of(wave).values())
            assert together <= max(1, total * int(at_once[:-1]) // 100)
