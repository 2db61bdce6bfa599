"""The emulator, in which Bulkhead has only the permissions that `cloud.policies` prints."""

from __future__ import annotations

import copy
import gc
import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from bulkhead.cluster.aws import Aws, api
from bulkhead.config.places import FILES
from bulkhead.operations.commands.cloud import run
from tests.aws_emulator import SAFE, Emulator
from tests.aws_iam import ACCOUNT, Principal, backend
from tests.unit.cloud.environments import SMALL


@pytest.fixture(scope="session")
def server() -> Iterator[Emulator]:
    emulator = Emulator()
    emulator.start()
    yield emulator
    emulator.stop()


@dataclass
class Setup:
    """What the account's administrator does with the output of `cloud.policies`."""

    creates_boundary: bool = True
    policies: Any = None  # attaches these instead

    def install(self, emulator: Emulator, provider: Aws) -> None:
        offline = copy.copy(provider)
        offline._identity = {"Account": ACCOUNT, "Arn": f"arn:aws:iam::{ACCOUNT}:user/ada"}
        printed = self.policies or offline.policies()
        attached = [policy for name, policy in printed.items() if name.startswith("operator")]
        emulator.principals[SAFE["AWS_ACCESS_KEY_ID"]] = Principal(attached)
        if self.creates_boundary and "permissions boundary" in printed:
            name = f"bulkhead-{provider._account.environment}-{provider._cloud.region}-boundary"
            iam = backend("iam")
            iam.managed_policies.pop(f"arn:aws:iam::{ACCOUNT}:policy/{name}", None)
            iam.create_policy("", "/", json.dumps(printed["permissions boundary"]), name, [])


@pytest.fixture
def setup() -> Setup:
    return Setup()


@pytest.fixture
def emulator(
    server: Emulator, setup: Setup, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> Iterator[Emulator]:
    """A denied call fails the test, even if Bulkhead went on. A test that expects one clears `denied`."""
    for name, value in {**SAFE, "AWS_ENDPOINT_URL": server.url}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(api, "POLL_SECONDS", 0.02)
    monkeypatch.setattr(run, "POLL_SECONDS", 0.02)
    monkeypatch.setattr("botocore.retries.standard.ExponentialBackoff.delay_amount", lambda *_: 0.01)
    for name in ("refused", "errors", "lost", "denied", "principals"):
        getattr(server, name).clear()
    server.throttled, server.settles, server.boots, server.failed_zone = 0.0, False, True, ""
    server.before = lambda _: None
    if "site" not in request.fixturenames:  # the environment that test_aws_hosts.py shares
        server.reset()
    initialize = Aws.__init__

    def initialize_with_policies(provider: Aws, *arguments: Any) -> None:
        initialize(provider, *arguments)
        setup.install(server, provider)

    monkeypatch.setattr(Aws, "__init__", initialize_with_policies)
    gc.disable()  # collections would scan botocore's service models for a sixth of the time
    yield server
    gc.enable()
    assert server.denied == []


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    directory = tmp_path / "inventories/shop"
    (directory / "group_vars/all").mkdir(parents=True)
    (directory / "group_vars/all/cloud.yml").write_text(json.dumps({"cloud": SMALL}))
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    monkeypatch.setenv("ANSIBLE_INVENTORY", f"{FILES}/inventories/shared,{directory}")
    monkeypatch.delenv("BULKHEAD_STATE", raising=False)
    return directory
