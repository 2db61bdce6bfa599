"""A broker is forgotten only when no queue has a replica on it."""

import json
from types import SimpleNamespace
from typing import Any

import pytest
from cluster_fakes import TIERS, facts, tiers

from bulkhead.operations.tiers.brokers import membership


def test_replicas_are_removed_again_after_an_election(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(membership, "POLL_SECONDS", 0)
    outputs = [
        "mail\t3\terror: cluster_change_not_permitted",
        "own\t1\terror: the last node cannot be removed",
    ]
    changes = []

    def change(_host: Any, command: str, **_options: Any) -> Any:
        changes.append(command.split()[2])
        return SimpleNamespace(stdout=outputs.pop(0) if "shrink" in command else "")

    status = SimpleNamespace(stdout=json.dumps({"disk_nodes": ["rabbit@mq3"]}))
    peers: Any = SimpleNamespace(
        inventory=tiers(),
        connections=SimpleNamespace(run=lambda *_, **__: status),
        actions=SimpleNamespace(run=change),
    )
    nodes = [facts(TIERS).nodes[name] for name in TIERS["brokers"]]
    survey: Any = SimpleNamespace(names=TIERS.get, nodes_of=lambda _group: nodes)
    membership.BrokerMembership(survey).remove(peers, "mq3")
    assert changes == ["shrink", "shrink", "forget_cluster_node"]
