"""What the ledger says about earlier deploys: where a rollback goes, and what remains to be done."""

import pytest
from rollout_fakes import NEW, OLD

from bulkhead.cluster.history import last_rollout
from bulkhead.errors import RefusedError
from bulkhead.operations.commands.deploy import resume
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK

FIX = "c" * 12


def entries(release, before, result="done", operation=DEPLOY, *steps):
    first = {"event": "began", "operation": operation, "release": release, "by": "ann@desk", "at": "today"}
    ended = [{"event": "ended", "result": result}] if result else []
    return [{**first, "before": {"app1": before}}, *steps, *ended]


DEPLOYED = entries(NEW, OLD)
NOTHING_TO_DO = [{"event": "ended", "result": "done", "operation": DEPLOY, "release": OLD}]


@pytest.mark.parametrize(
    "operations",
    [
        [],
        [DEPLOYED],
        [entries(NEW, OLD, None)],
        [DEPLOYED, entries(FIX, NEW, "RolledBackError")],
        [DEPLOYED, entries(NEW, None)],
        [DEPLOYED, entries(NEW, NEW)],
        [DEPLOYED, entries(OLD, NEW, None, ROLLBACK)],
        [entries(OLD, OLD, None)],
    ],
    ids=[
        "no ledger",
        "deploy",
        "killed",
        "rolled back",
        "rebuilt host",
        "settings",
        "killed rollback",
        "repair",
    ],
)
def test_target_of_a_rollback(operations):
    assert resume.release_before(operations, [FIX] if operations else [OLD, OLD, NEW]) == OLD


@pytest.mark.parametrize(
    "operations",
    [
        [DEPLOYED, entries(OLD, NEW, "done", ROLLBACK), entries(FIX, OLD, "RolledBackError")],
        [entries(NEW, OLD, "RolledBackError"), NOTHING_TO_DO],
        [entries(NEW, OLD, "HeldError"), entries(OLD, NEW)],
        [DEPLOYED, entries(FIX, None)],
    ],
    ids=["second rollback", "failed release", "unfinished release", "all hosts rebuilt"],
)
def test_rollback_without_a_safe_target_is_refused(operations):
    with pytest.raises(RefusedError):
        resume.release_before(operations, [NEW])


@pytest.mark.parametrize(
    ("last", "release", "target"),
    [
        (DEPLOYED, FIX, None),
        (entries(NEW, OLD, None), FIX, OLD),
        (entries(NEW, OLD, None), OLD, None),
        (entries(NEW, OLD, "PartialError"), NEW, OLD),
        (
            entries(NEW, OLD, "PartialError"),
            FIX,
            None,
        ),  # or a dead host would make each deploy go back further
        (entries(OLD, NEW, None, ROLLBACK), FIX, OLD),
    ],
)
def test_deploy_inherits_the_rollback_target_of_an_unfinished_one(last, release, target):
    assert (resume.rollback_targets(last_rollout([last]), DEPLOY, release) or {}).get("app1") == target


def test_after_command_is_owed_until_it_has_finished():
    warm, killed = ["warm"], last_rollout([entries(NEW, OLD, None)])
    assert resume.after_command(killed, NEW, warm) == (warm, True)
    assert resume.after_command(killed, FIX, warm) == (warm, False)
    finished = last_rollout([entries(NEW, OLD, None, DEPLOY, {"event": "finished"})])
    assert resume.after_command(finished, NEW, warm) == ((), False)


def test_migrations_count_since_a_release_was_live():
    def migrated(name):
        return {"event": "migrated", "said": f"Applying {name}... OK"}

    operations = [
        entries(NEW, OLD, "done", DEPLOY, migrated("a")),
        entries(FIX, NEW, "done", DEPLOY, migrated("b")),
    ]
    assert [len(resume.migrations_since(operations, release)) for release in (OLD, NEW, None)] == [2, 1, 0]
