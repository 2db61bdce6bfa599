"""Repositories end to end: real clients, load balancer, application servers, volumes on two filers."""

import time

import pytest

from tests.abandoned import (
    Fab,
    require_evacuation_survives_its_controller,
    require_push_survives_its_server,
    wait_for_progress,
)
from tests.forge import Forge, Person
from tests.scenario import SOAK
from tests.storage import Node
from tests.trees import Tree, pushing

testinfra_hosts = ["local://"]

ROUNDS = 5 if SOAK else 1
MOVED = 24 if SOAK else 8
FROZEN_SECONDS = 20
KINDS = ("git", "hg")
TRANSPORTS = ("https", "ssh")
# Every way to push. Otherwise each kind and each transport occurs once.
WAYS = [(kind, over) for kind in KINDS for over in TRANSPORTS] if SOAK else [("git", "ssh"), ("hg", "https")]


@pytest.mark.parametrize("kind", KINDS)
def test_a_push_through_one_server_is_seen_through_the_other_at_once(
    forge: Forge, alice: Person, kind: str
) -> None:
    tree = Tree(forge, alice, kind)
    servers = [server.node_address for server in forge.servers]
    for here, there in (servers, servers[::-1]) * (2 * ROUNDS):
        # The other server reads first, and must not use that cached result after the push.
        assert tree.sees_newest(at=there)
        tree.commit()
        assert tree.push(at=here)
        assert tree.sees_newest(at=there)
    tree.prove()


def test_a_filer_that_freezes_restarts_and_dies_loses_no_push(
    forge: Forge, fab: Fab, nodes: dict[str, Node], alice: Person
) -> None:
    filer = nodes["nfs1"]
    trees = [Tree(forge, alice, kind, over) for kind, over in WAYS]
    beside = Tree(forge, alice, "git", "https")
    moved = fab("repos.move", f"alice/{beside.name}", "volume2", "--yes")
    assert moved.returncode == 0, moved.stdout + moved.stderr
    with pushing([*trees, beside]):
        for _ in range(ROUNDS):
            wait_for_progress(trees)
            started = time.monotonic()
            filer.podman("pause")
            try:
                print(f"the other volume was pushed to {beside.goes_on():.1f} s after the freeze")
                time.sleep(max(0.0, started + FROZEN_SECONDS - time.monotonic()))  # the promised duration
            finally:
                filer.podman("unpause")
            print(f"all went on {wait_for_progress(trees):.1f} s after it was thawed")

            filer.host.check_output("systemctl restart nfs-server")
            print(f"all went on {wait_for_progress(trees):.1f} s after the server was restarted")

            filer.podman("kill")
            filer.boot()
            print(f"all went on {wait_for_progress(trees):.1f} s after it was killed and booted")
    for tree in (*trees, beside):
        tree.prove()


@pytest.mark.parametrize("kind", KINDS)
def test_repository_accepts_pushes_after_a_server_dies_during_one(
    forge: Forge, nodes: dict[str, Node], alice: Person, kind: str
) -> None:
    require_push_survives_its_server(
        forge,
        alice,
        kind,
        kill=lambda server: nodes[server].podman("kill"),
        start=lambda server: nodes[server].boot(),
    )


def test_killed_evacuation_resumes_when_run_again(forge: Forge, fab: Fab, alice: Person) -> None:
    trees = [Tree(forge, alice, KINDS[number % 2], "https") for number in range(MOVED)]
    require_evacuation_survives_its_controller(
        forge,
        fab,
        trees,
        "storage",
        # The killed controller's lock expires by itself. Until then the next operation is refused.
    )
