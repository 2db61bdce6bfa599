"""Interrupted work on repositories, for any kind of volume: a push whose server dies, and an evacuation whose
controller is killed.
"""

import copy
import json
import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import yaml

from bulkhead.config.places import project
from bulkhead.node.waiting import poll_until
from tests.forge import STATE, Forge, Person
from tests.scenario import converge, wait_until
from tests.storage import AS_THE_APPLICATION
from tests.trees import PATIENCE_SECONDS, Tree, pushing

Fab = Callable[..., subprocess.CompletedProcess[str]]


def wait_for_progress(trees: Sequence[Tree]) -> float:
    """Waits until each tree completes a new push, and returns the seconds that the last one took."""
    with ThreadPoolExecutor(len(trees)) as threads:
        return max(threads.map(Tree.goes_on, trees))


def on_volumes(forge: Forge, command: str) -> str:
    """Runs a command as the application on a host that has the volumes but serves no users."""
    script = f"cd /srv/volumes && {AS_THE_APPLICATION} sh -c {shlex.quote(command)}"
    return forge.on(forge.inventory.hosts("workers")[-1], script, check=False).stdout


# --- a push ---


def require_push_survives_its_server(
    forge: Forge, person: Person, kind: str, kill: Callable[[str], None], start: Callable[[str], None]
) -> None:
    """The server dies in mid-push. The repository is intact, and accepts a push when the server is back."""
    tree = Tree(forge, person, kind)
    tree.commit()
    assert tree.push()
    unfinished = f"ls -d {tree.directory}/{tree.words.unfinished} 2>/dev/null"
    tree.commit(files=20, size=1_000_000)
    push = tree.slow_push()
    assert on_volumes(forge, f"timeout {PATIENCE_SECONDS} sh -c 'until {unfinished}; do sleep 0.05; done'")
    (holder,) = forge.sql(
        "SELECT split_part(holder, ' ', 1) FROM repositories_push "
        f"WHERE finished IS NULL AND repository_id = {tree.number}"
    )
    server = forge.inventory.host(holder)
    kill(holder)
    try:
        assert on_volumes(forge, unfinished), "the push had finished before the server died"
        output, _ = push.communicate(timeout=PATIENCE_SECONDS)
        print(f"{holder} died; the client was told: {output[-200:]}")
        assert push.returncode != 0
    finally:
        start(holder)
        forge.connections.close()  # the connection to the dead server is stale
    wait_until(
        lambda: "signed in" in forge.ssh(person.key, "", at=server.node_address).stderr,
        PATIENCE_SECONDS,
        f"{holder} serves again",
    )
    # A push through it shows that it has rebooted, so the processes that held the locks are gone.
    took = wait_until(
        lambda: tree.push(at=server.node_address), PATIENCE_SECONDS, "the repository accepts a push"
    )
    print(f"pushed to {took:.1f} s after {holder} was back")
    assert not on_volumes(forge, unfinished)
    tree.prove()


# --- an evacuation ---


@contextmanager
def read_only(forge: Forge, volume: str, scenario: str) -> Iterator[None]:
    """Makes a volume read-only as an operator does: in the inventory, and then on the hosts."""

    def converge_clients() -> None:
        # Only the tasks that set a volume's state: all roles on both tiers would take as long as the
        # evacuation.
        result = converge(scenario, "--limit", "app_servers:workers", "--tags", "nfs_client,release")
        assert result.returncode == 0, result.stdout[-4000:]

    volumes = copy.deepcopy(forge.inventory.variables["volumes"])
    for entry in volumes:
        if entry["id"] == volume:
            entry["state"] = "read_only"
    described = STATE / "inventory/group_vars/all/volumes.yml"
    described.write_text(yaml.safe_dump({"volumes": volumes}))
    try:
        converge_clients()
        yield
    finally:
        described.unlink()
        converge_clients()


def require_evacuation_survives_its_controller(
    forge: Forge,
    fab: Fab,
    trees: Sequence[Tree],
    scenario: str,
) -> None:
    """Kills the evacuation as soon as repositories are moving, and runs it again.

    Half of them receive pushes throughout. None is lost, and none is written to in two places.
    """
    for tree in trees:
        tree.commit(files=5, size=100_000)
        assert tree.push()
    pushed = trees[: len(trees) // 2]

    def count(of: str) -> int:
        return int(forge.sql(f"SELECT count(*) FROM {of}")[0])

    here = "repositories_repository WHERE volume = 'volume1'"

    def old_copies() -> str:
        return on_volumes(forge, "find volume1/repositories -type f -exec sha256sum {} + | sort")

    evacuate = ("volumes.evacuate", "volume1", "--yes")
    with read_only(forge, "volume1", scenario), pushing(pushed):
        total, moves_before = count(here), count("repositories_move")
        everywhere = count("repositories_repository")
        command = [Path(sys.executable).parent / "fab", *evacuate]
        with subprocess.Popen(
            command, cwd=project(), stdin=subprocess.DEVNULL, start_new_session=True
        ) as first:
            wait_until(
                lambda: count("repositories_move") > moves_before, PATIENCE_SECONDS, "a move has started"
            )
            os.killpg(first.pid, signal.SIGKILL)
        assert first.returncode == -signal.SIGKILL, "the evacuation had already finished"
        print(f"killed with {count(here)} of {total} repositories left")
        # The next evacuation is refused until the hosts have finished the work already started.
        again = poll_until(
            lambda: fab(*evacuate, timeout=2 * PATIENCE_SECONDS),
            lambda done: done.returncode == 0,
            seconds=2 * PATIENCE_SECONDS,
            poll_seconds=1,
        )
        assert again.returncode == 0, again.stdout + again.stderr
        assert count(here) == 0
        old = old_copies()
        assert old, "the old copies must stay until the moves are confirmed"
        wait_for_progress(pushed)
        # Nothing writes to the old copies.
        assert old_copies() == old
    assert count("repositories_repository") == everywhere
    twice = count(
        "repositories_push p JOIN repositories_move m USING (repository_id) "
        "WHERE p.succeeded AND p.volume = m.source AND p.finished > m.switched"
    )
    assert twice == 0
    for tree in trees:
        tree.prove()

    # It verifies every repository again, so it gets as much time as the evacuation.
    result = fab("volumes.confirm", "volume1", "--yes", timeout=2 * PATIENCE_SECONDS)
    assert result.returncode == 0, result.stdout + result.stderr
    (volume,) = [
        entry for entry in json.loads(fab("volumes", "--json").stdout)["volumes"] if entry["id"] == "volume1"
    ]
    assert (volume["repositories"], volume["kept"]) == (0, 0)
