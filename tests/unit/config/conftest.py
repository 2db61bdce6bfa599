import os
import sys

import pytest

from bulkhead.projects.files import create
from bulkhead.terminal import streams
from tests.unit.config.real_project import DESCRIPTION, SHARED, Project


@pytest.fixture
def project(tmp_path, monkeypatch):
    project = Project(tmp_path / "cluster")
    create(str(project.root))
    project.write(SHARED, DESCRIPTION)
    project.write("inventories/production/group_vars/all/secrets.yml", "application_secrets: {MAILER: x}\n")
    variables = {name: value for name, value in os.environ.items() if name != "BULKHEAD_STATE"}
    monkeypatch.setattr(os, "environ", variables | {"BULKHEAD_PROJECT": str(project.root)})
    monkeypatch.setattr(sys, "argv", [])
    monkeypatch.setattr(streams, "_environment", None)
    monkeypatch.setattr("bulkhead.operations.commands.deploy.run.operate", project.roll_out)
    return project
