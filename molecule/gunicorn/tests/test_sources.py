"""A typical project, on a real builder and a real host."""

import dataclasses
import shutil
from pathlib import Path

import pytest
from releases import Cluster

from bulkhead.config.places import FILES
from bulkhead.operations.releases.build.run import find_or_build
from tests.scenario import only_long
from tests.sources import package, repository, submodule, write

testinfra_hosts = ["local://"]


@only_long
def test_git_subdirectory_with_a_submodule_and_a_compiled_package_deploys(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """psycopg2 needs a compiler on the builder, and libpq on the host."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    repository(package(tmp_path / "shelf", "shelf"))
    project = tmp_path / "all/apps/shop"
    shutil.copytree(FILES / cluster.inventory.application["source"], project)
    code = (project / "example.py").read_text()
    files = {
        "example.py": f"{code}\nimport psycopg2, shelf\nshelf.version\n",
        "requirements.txt": "psycopg2\n./shelf\n",
    }
    write(project, files)
    repository(tmp_path / "all")
    submodule(tmp_path / "all", tmp_path / "shelf", "apps/shop/shelf")
    commit = repository(tmp_path / "all")
    source = {"source": f"file://{tmp_path}/all", "directory": "apps/shop"}
    inventory = dataclasses.replace(
        cluster.inventory, application={**cluster.inventory.application, **source}
    )
    release = find_or_build(inventory, cluster.connections, print)
    assert release.manifest.commit == commit
    cluster.receive(release)
    cluster.program(f"switch {release.id}")
    cluster.wait_serving(release.id)
