"""Random operations keep the site up, status healthy and the table exact. CONTRIBUTING.md has the options."""

import os
import time
from collections.abc import Sequence

import pytest

from bulkhead.config.inventory import load
from tests.scenario import SOAK
from tests.sequence.cluster import Cluster
from tests.sequence.operations import OPERATIONS, first_backup
from tests.sequence.steps import Step, generate, parse

# The operations that no other scenario has. The restore is of both applications.
FIXED_STEPS = "recreate:standby rejoin:primary restore:1.21"


def sequences() -> dict[str, list[Step]]:
    if text := os.environ.get("BULKHEAD_SEQUENCE_STEPS"):
        return {"replay": parse(OPERATIONS, text)}
    if not SOAK and "BULKHEAD_SEQUENCE_SEEDS" not in os.environ:
        return {"fixed": parse(OPERATIONS, FIXED_STEPS)}
    length = int(os.environ.get("BULKHEAD_SEQUENCE_LENGTH", 20 if SOAK else len(OPERATIONS)))
    seeds = os.environ.get("BULKHEAD_SEQUENCE_SEEDS", "1 2 3").split()
    return {f"seed {seed}": generate(OPERATIONS, int(seed), length) for seed in seeds}


SEQUENCES = sequences()


def run_step(cluster: Cluster, number: int, step: Step) -> None:
    cluster.log(f"STEP {number} {step}")
    started, first_write = time.time(), len(cluster.model.writes)
    cluster.step_starts.append(started)
    OPERATIONS[step.name].run(cluster, *([step.argument] if step.argument else []))
    cluster.verify()
    writes = cluster.model.writes[first_write:-1]  # the last one may be in flight
    failed = sum(not write.is_acknowledged for write in writes)
    summary = f"{number} {step}: {time.time() - started:.0f} s, {failed} of {len(writes)} writes failed"
    cluster.log(f"PASSED {summary}")
    print(summary)


def replay_hint(name: str, steps: Sequence[Step]) -> str:
    text = " ".join(map(str, steps))
    return (
        f"{name} failed in step {len(steps)}. Replay it on a new cluster:\n"
        f"  BULKHEAD_SEQUENCE_STEPS='{text or 'backup'}' scripts/molecule sequence test"
    )


@pytest.mark.parametrize("name", SEQUENCES)
def test_cluster_is_healthy_and_has_the_right_rows_after_each_step(name: str) -> None:
    steps, number = SEQUENCES[name], 0
    cluster = Cluster(load())
    cluster.log(f"SEQUENCE {name}: {' '.join(map(str, steps))}")
    try:
        with cluster.write_load():
            cluster.step_starts.append(time.time())
            first_backup(cluster)
            cluster.verify()
            for number, step in enumerate(steps, 1):
                run_step(cluster, number, step)
    except Exception as error:
        cluster.log(f"FAILED {number}: {error}")
        # The hint comes first, because scripts/prove shows only the first lines of an error.
        pytest.fail(f"{replay_hint(name, steps[:number])}\n{error}")
