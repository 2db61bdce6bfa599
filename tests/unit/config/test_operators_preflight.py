"""Mistakes in the inventory that would lock the operators out."""

import pytest

from bulkhead.config import secrets
from bulkhead.preflight import operators
from bulkhead.preflight.cluster import Cluster

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "Example" * 6 + "E"
URL = "https://example.org/ada.keys"


def problems(*keys, **variables):
    variables.setdefault("base_operators", [{"name": "ada", "keys": list(keys)}])
    return list(operators.check(Cluster({"host1": variables}, {})))


@pytest.mark.parametrize(
    "key",
    [
        KEY,
        f" {KEY} Émile's laptop\r\n",
        f'from="10.0.0.1",command="a b" {KEY}',
        f"# old\n\n{KEY}\n{KEY}",
        URL,
    ],
)
def test_accepted(key):
    assert problems(key) == []


@pytest.mark.parametrize(
    "key",
    [KEY[:-4], f"{KEY[:50]} {KEY[50:]}", KEY.split()[1], KEY.replace("ed25519", "rsa"), "~/.ssh/id.pub", URL],
)
def test_refused(key):
    (problem,) = problems(KEY, key)
    assert problem.where == "base_operators.0.keys.1"


def test_private_key_is_not_shown():
    key = secrets.authority_key()
    (problem,) = problems(key)
    assert not any(line in repr(problem) for line in key.splitlines())


def test_root_needs_another_account():
    assert problems(KEY, ansible_user="root") == []
    (problem,) = problems(ansible_user="root", base_operators=[])
    assert problem.where == "ansible_user"
