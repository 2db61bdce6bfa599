"""Inputs that the role repository_ssh refuses before it changes a host."""

import importlib.util
from pathlib import Path
from typing import Any

import pytest

from bulkhead.config.secrets import ssh_host_key

PLUGIN = Path(__file__).resolve().parents[3] / "plugins/filter/repository_ssh.py"


@pytest.fixture(scope="module")
def filters() -> dict[str, Any]:
    spec = importlib.util.spec_from_file_location("repository_ssh_filters", PLUGIN)
    assert spec
    assert spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    by_name: dict[str, Any] = module.FilterModule().filters()
    return by_name


def test_one_pool_and_a_generated_key_are_valid(filters: dict[str, Any]) -> None:
    assert filters["repository_ssh_mistakes"]([{"name": "ssh"}], ssh_host_key()) == []


def test_errors_do_not_reveal_the_key(filters: dict[str, Any]) -> None:
    two, key = filters["repository_ssh_mistakes"]([{"name": "ssh"}, {"name": "more"}], "hunter2")
    assert "ssh, more" in two
    assert "bulkhead secrets" in key
    assert "hunter2" not in key
