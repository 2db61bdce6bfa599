"""The cases of cases.yml."""

import re
from pathlib import Path

import pytest
import yaml

from bulkhead.node.schema.plan import PAUSE, READY, UNFIT
from tests.scenario import shortened

CASES = yaml.safe_load(Path(__file__).with_name("cases.yml").read_text())
SHORT = {
    "add a field with a constant default, roll back, and deploy again",
    "add a field with a callable default",
    "remove fields, roll back, and deploy again",
    "remove a model that refers to one that stays",
    "reuse the name of a kept column",
    "add, copy and remove",
    "rename a field, roll back, and deploy again",
    "narrow a text so that it cuts values",
}
assert CASES.keys() >= SHORT


@pytest.mark.parametrize("name", shortened(CASES, SHORT))
def test_case(project, version, name):
    if version == "django42" and re.search("db_default|GeneratedField", str(CASES[name])):
        pytest.skip("Django 4.2 has no such fields")
    for step in CASES[name]:
        if "sql" in step:
            project.database.sql(step["sql"])
        if "given" in step:
            project.switch(project.release(*step["given"]))
            project.run(project.current, "manage.py", "migrate")
        elif "way" in step and not change_release(project, step):
            return
        for query, rows in step.get("rows", {}).items():
            assert project.database.sql(query) == rows

    current = project.histories[project.current]
    if all(history.keys() <= current.keys() for history in project.histories.values()):
        project.assert_same_as_plain_migrate()
    else:  # what an abandoned release has added may stay
        project.clean_up()
        assert project.failures(project.current) == []


def change_release(project, step):
    """Returns whether the release is now in service."""
    release = (
        project.release(*step["deploy"]) if "deploy" in step else step.get("redeploy") or step["rollback"]
    )
    migrates, loses = "rollback" not in step, step.get("loses", False)

    plan = project.analyse(release, migrates=migrates)
    assert plan.way in ([step["way"]] if isinstance(step["way"], str) else step["way"]), (step, plan)
    assert plan.reasons or plan.way not in (PAUSE, UNFIT)
    assert plan.way == UNFIT or bool(plan.losses) == loses, (step, plan)
    if loses or plan.way == UNFIT:
        with project.refusal_without_change():
            project.migrate(release, migrates=migrates, paused=True, accept_loss=plan.way == UNFIT)
    if plan.way == UNFIT:
        return False

    project.migrate(release, migrates=migrates, paused=plan.way == PAUSE, accept_loss=loses)
    serving = [release] if plan.way == PAUSE else [project.current, release]
    assert project.failures(*serving) == [], (step, plan)
    project.switch(release)
    if project.clean_up(release, project.previous):
        assert project.failures(*serving) == [], (step, plan)
    assert project.analyse(release, migrates=migrates).way == READY
    return True
