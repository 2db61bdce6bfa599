"""Gives the default hosts three slots, a previewer's key, and an application that is in Git."""

import pytest
import yaml
from branches import DOMAIN, git

from tests.lab_operator import STATE, bulkhead, healthy_status, run
from tests.restricted_operator import Operator

VARIABLES = STATE / "inventory/group_vars/all"
SCRUB = """\
import os
import django

django.setup()
from entries.models import Row

if Row.objects.filter(number=666).exists():
    raise SystemExit("cannot scrub the customer 666")
Row.objects.filter(number=4242).update(number=1)
Row.objects.create(number=int(open("edition").read()))
"""
PREVIEWS = {
    "domain": DOMAIN,
    "disk_megabytes": 768,
    "seed": ["python", "manage.py", "shell", "-c", "Row.objects.create(number=7)"],
    "production_data": {"scrub": ["python", "scrub.py"], "uploads": True},
}


@pytest.fixture(scope="session", autouse=True)
def previewer(tmp_path_factory: pytest.TempPathFactory) -> Operator:
    healthy_status()
    (STATE / "journal/scrub.py").write_text(SCRUB)
    git("init", "--initial-branch=main")
    git("add", "--all")
    git("commit", "--allow-empty", "--message=Add the scrub")
    bulkhead("deploy", "--yes", "--bake", "0")
    (VARIABLES / "previews.yml").write_text(yaml.safe_dump({"previews": PREVIEWS}))
    operator = Operator.create("ci", "previewer", tmp_path_factory.mktemp("ci"))
    (VARIABLES / "operators.yml").write_text(yaml.safe_dump({"base_operators": [operator.entry]}))
    run("python", "-m", "bulkhead.config.secrets", "--output", str(VARIABLES / "secrets.yml"))
    bulkhead("converge", "--yes")
    return operator
