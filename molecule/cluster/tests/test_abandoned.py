"""A push whose server dies, and an evacuation whose controller is killed. This file comes before those whose
users create hundreds of repositories, which would all have to move."""

from typing import Any

from breaking import free_lock, start

from bulkhead.operations.skeleton.containers import Nodes
from tests.abandoned import require_evacuation_survives_its_controller, require_push_survives_its_server
from tests.forge import Forge, Person
from tests.scenario import only_soak
from tests.trees import Tree


@only_soak  # the scenario `storage` has it with filers
def test_killed_evacuation_resumes_when_run_again(forge: Forge, fab: Any, alice: Person) -> None:
    trees = [Tree(forge, alice, kind, "https") for kind in ("git", "hg", "git", "hg", "git", "git")]
    require_evacuation_survives_its_controller(
        forge, fab, trees, "cluster", free_lock=lambda: free_lock(forge.inventory)
    )


@only_soak  # the scenario `storage` has it with filers
def test_repository_accepts_pushes_after_a_server_dies_during_one(
    forge: Forge, nodes: Nodes, alice: Person
) -> None:
    require_push_survives_its_server(
        forge, alice, "git", kill=nodes.kill, start=lambda server: start(nodes, server)
    )
