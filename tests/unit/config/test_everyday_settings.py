"""`settings`, `secrets.set` and `secrets.edit`, in a project with a real vault. They contact no host."""

import json
import os
import subprocess
import sys

import pytest

from bulkhead.config import inventory
from bulkhead.config.places import FILES
from bulkhead.projects.files import create

pytestmark = pytest.mark.real_programs


def test_secret_is_set_edited_and_never_shown(tmp_path, monkeypatch):
    def bulkhead(*arguments, stdin="", code=0, **variables):
        command = [sys.executable, "-m", "bulkhead", *arguments]
        environment = {
            "PATH": os.defpath,
            "HOME": str(tmp_path),
            "BULKHEAD_PROJECT": str(project),
            **variables,
        }
        environment["BULKHEAD_ENVIRONMENT"] = "production"
        result = subprocess.run(
            command, input=stdin, env=environment, cwd=FILES, capture_output=True, text=True
        )
        assert result.returncode == code, result.stderr
        assert "hunter" not in result.stdout + result.stderr
        return result.stdout + result.stderr

    project = tmp_path / "shop"
    create(str(project))
    bulkhead("secrets")
    bulkhead("secrets", "set", "DJANGO_SECRET_KEY=hunter2", code=2)
    for value in ("hunter2\n\n\n", "hunter2 \n", 'DJANGO_SECRET_KEY="hunter2"', "'hunter2'\n"):
        assert "WARNING" in bulkhead("secrets", "set", "DJANGO_SECRET_KEY", stdin=value)
    assert "WARNING" not in bulkhead("secrets", "set", "DJANGO_SECRET_KEY", stdin='hunter2 {{ é "\n#line\r\n')
    description = project / "inventories/shared/group_vars/all/application.yml"
    before = description.read_text()
    bulkhead("secrets.set", "API_KEY", stdin="hunter2", code=3)
    bulkhead("secrets.set", "API_KEY", "--yes", code=2)
    for name in ("api_key", "DATABASE_PASSWORD", "ALLOWED_HOSTS"):
        bulkhead("secrets.set", name, "--yes", stdin="hunter2", code=2)
    assert description.read_text() == before
    assert "settings.apply" in bulkhead("secrets.set", "API_KEY", "--yes", stdin="hunter2")
    bulkhead("secrets", "edit", EDITOR="echo '[' >>", code=2)
    bulkhead("secrets", "edit", EDITOR="perl -i -pe s/hunter2/hunter3/")
    bulkhead("secrets", "rekey", "production")
    bulkhead("secrets", "rekey")
    settings = {row.pop("name"): row for row in json.loads(bulkhead("settings", "--json"))["settings"]}
    assert settings["DJANGO_SECRET_KEY"] == {"origin": "the vault", "value": None}
    assert settings["DATABASE_URL"] == {"origin": "Bulkhead", "value": None}
    assert settings["DJANGO_SETTINGS_MODULE"] == {
        "origin": "application.environment",
        "value": "hello.settings",
    }
    assert not [file for file in project.rglob("*") if file.is_file() and b"hunter" in file.read_bytes()]
    monkeypatch.setenv("BULKHEAD_PROJECT", str(project))
    production = inventory.load_environment("production")
    secrets = production.variables["application_secrets"]
    assert secrets == {"DJANGO_SECRET_KEY": 'hunter3 {{ é "\n#line', "API_KEY": "hunter3"}
    assert "API_KEY" in production.application["secrets"]
    assert production.application["supplied_secrets"] == ["API_KEY"]
    (project / ".vault-password").chmod(0o777)  # as below /mnt/c in WSL
    assert "WSL" in bulkhead("check", code=2)
