"""Reading one variable of all hosts must not cost a lookup for each pair of hosts."""

from pathlib import Path
from typing import Any

import pytest
from ansible import constants
from ansible.vars.hostvars import HostVars

from bulkhead.config.sources.host_variables import values_of


class CountingHostVars(HostVars):  # type: ignore[misc]  # Ansible has no type annotations
    def __init__(self) -> None:
        self.lookups: list[str] = []

    def __getitem__(self, host: str) -> Any:
        self.lookups.append(host)
        return {"node_address": f"{host}.internal"}


@pytest.fixture(autouse=True)
def run_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(constants, "DEFAULT_LOCAL_TMP", str(tmp_path))


def test_each_host_is_looked_up_once() -> None:
    hostvars = CountingHostVars()
    values_of("node_address", ["b"], hostvars)
    for _ in range(2):
        values = values_of("node_address", ["a", "b"], hostvars)
        assert list(values.items()) == [("a", "a.internal"), ("b", "b.internal")]
    assert hostvars.lookups == ["b", "a"]


def test_unset_variable_is_cached_too() -> None:
    hostvars = CountingHostVars()
    for _ in range(2):
        assert values_of("node_address_ipv6", ["a"], hostvars) == {"a": None}
    assert hostvars.lookups == ["a"]


def test_plain_mapping_is_not_cached() -> None:
    for address in ("192.0.2.1", "192.0.2.2"):
        assert values_of("node_address", ["a"], {"a": {"node_address": address}}) == {"a": address}
