"""A deploy counts many migrations, and the warnings that the last deploy printed."""

import pytest

from bulkhead.cluster import history, ledger
from bulkhead.config.description.checks import Checks
from bulkhead.config.inventory import Inventory
from bulkhead.errors import FailedError
from bulkhead.operations.commands.deploy import last_warnings
from bulkhead.operations.releases.known_warnings import BUILD, PAGES, KnownWarnings
from bulkhead.operations.releases.migrations import counted, in_entry, ledger_fields, shortened, that_ran
from bulkhead.operations.tiers.application.checks import enforce

APPLIED = "".join(f"  Applying {'shop' if n else 'auth'}.{n:04}_change... OK\n" for n in range(227))


def test_many_migrations_are_counted_and_their_own_output_is_kept():
    lines = shortened(f"Running migrations:\n{APPLIED}  Applying shop.0300_fill...Skipped 3 rows\n OK\n")
    assert len(lines) == 4
    assert "Skipped 3 rows" in lines[1]
    assert "228 migrations: shop (227) and auth (1)" in lines[-1]
    few = APPLIED.splitlines()[:3]
    assert shortened("\n".join(few)) == few


def test_ledger_keeps_all_migrations_for_a_later_rollback():
    assert counted(in_entry(ledger_fields(APPLIED))) == ["227 migrations: shop (226) and auth (1)"]
    assert in_entry(ledger_fields("No migrations to apply.")) == []


def test_long_output_of_another_program_ends_with_its_last_line():
    lines = counted(that_ran("\n".join(map(str, range(300)))))
    assert len(lines) < 20
    assert lines[-1] == "299"


@pytest.fixture
def cluster(tmp_path):
    return Inventory("test", "", (), {}, {}, {}, {"release_store": str(tmp_path)})


def deploy(cluster, *, fails=False, **by_topic):
    """Returns what it prints."""
    known, lines = KnownWarnings(history.past_operations(cluster, None)), []
    with ledger.record(cluster, "deploy") as record, known.recorded(record):
        for topic, warnings in by_topic.items():
            known.report(topic, warnings, lines.append)
        if fails:
            raise FailedError("no space left")
    return lines


def test_warning_is_printed_again_only_after_a_deploy_without_it(cluster):
    assert deploy(cluster, pages=["a", "b"]) == ["a", "b"]
    (line,) = deploy(cluster, pages=["a", "b"])
    assert line.split()[0] == "2"
    assert line.endswith("bulkhead app.warnings")
    assert deploy(cluster, pages=["a", "c"])[:-1] == ["c"]
    assert deploy(cluster, pages=[]) == []
    assert deploy(cluster, pages=["a"]) == ["a"]


def test_deploy_that_fails_or_builds_nothing_forgets_no_warning(cluster, capsys):
    deploy(cluster, **{PAGES: [f"asset {number}" for number in range(30)]})
    with pytest.raises(FailedError):
        deploy(cluster, fails=True, **{BUILD: ["old Python"]})
    assert len(deploy(cluster, **{BUILD: ["old Python"], PAGES: ["asset 0"] * 2})) == 2
    last_warnings.show(cluster, None)
    assert {"old Python", "asset 0"} <= {line.strip() for line in capsys.readouterr().out.splitlines()}


def test_known_finding_of_the_settings_is_counted_on_any_host():
    problem = {"check": "mail", "setting": "EMAIL_HOST", "message": "localhost", "is_certain": False}
    past, lines = [[{"event": "warned", "warnings": {"settings": ["mail: localhost"]}}]], []
    enforce(Checks(), "app2", [problem], lines.append, known=KnownWarnings(past))
    assert len(lines) == 1
    assert "localhost" not in lines[0]
