"""Builds the cluster that the tests upgrade. scripts/upgrade runs this with the latest release's code.

`blog` has the description and overlay that the release writes. `journal` has none of their safer settings.
"""

import re
import shutil
import sys

from bulkhead.config.places import FILES
from tests.lab_operator import LOG, STATE, bulkhead, healthy_status, run

DESCRIPTION = STATE / "inventory/group_vars/all/application.yml"
LOAD_ENV_FILE = """
import os

if (BASE_DIR / ".env").exists():
    os.environ.update(line.split("=", 1) for line in (BASE_DIR / ".env").read_text().split())
GREETING = os.environ.get("GREETING")
"""


def remove_safer_settings():
    overlay = shutil.copytree(STATE / "overlay", STATE / "overlay-journal") / "bulkhead_settings.py"
    overlay.write_text(re.sub("import bulkhead_celery.*", "", overlay.read_text()))
    text = re.sub(r"  (checks|hold_reads|collation|pools): .*\n", "", DESCRIPTION.read_text())
    text = text.replace("/overlay\n", "/overlay-journal\n")
    DESCRIPTION.write_text(text.replace("  environment: {", "  environment: {GREETING: cluster, "))
    (STATE / "journal/.env").write_text("GREETING=file\n")
    with (STATE / "journal/journal/settings.py").open("a") as settings:
        settings.write(LOAD_ENV_FILE)


LOG.parent.mkdir(exist_ok=True)
run(sys.executable, "-m", "tests.ordinary")
run("ansible-playbook", str(FILES / "lab/create.yml"))
bulkhead("app.add", "journal", "--name", "blog", "--domain", "blog.example")
remove_safer_settings()
bulkhead("converge")
for application in ("journal", "blog"):
    bulkhead("deploy", "--app", application, "--bake", "0", "--yes")
healthy_status()
