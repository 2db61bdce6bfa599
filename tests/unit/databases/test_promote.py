"""`db.promote` verifies that the survivor is etcd's only member."""

from typing import Any

import pytest

from bulkhead.cluster.etcd import Call
from bulkhead.errors import FailedError
from bulkhead.operations.commands.databases.promote import remove_stale_members

SURVIVOR = "192.0.2.1"


class FakeEtcd:
    def __init__(self, *numbers: int, refuses: bool = False) -> None:
        self.numbers = list(numbers)
        self._refuses = refuses

    def calls(self, *calls: Call) -> list[dict[str, Any]]:
        ((method, body),) = calls
        if method == "cluster/member/remove":
            if self._refuses:
                raise FailedError("unhealthy cluster")
            self.numbers.remove(int(body["ID"]))
        members = [
            {"ID": str(number), "name": f"db{number}", "peerURLs": [f"https://192.0.2.{number}:2380"]}
            for number in self.numbers
        ]
        return [{"members": members}]


@pytest.mark.parametrize("numbers", [(1,), (1, 2, 3)])
def test_only_the_survivor_remains(numbers: tuple[int, ...]) -> None:
    etcd = FakeEtcd(*numbers)
    remove_stale_members(etcd, etcd, SURVIVOR)
    assert etcd.numbers == [1]


def test_member_that_cannot_be_removed_fails_the_promotion() -> None:
    etcd = FakeEtcd(1, 3, refuses=True)
    with pytest.raises(FailedError, match=r"db3.*unhealthy cluster"):
        remove_stale_members(etcd, etcd, SURVIVOR)
