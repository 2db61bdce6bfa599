"""`bulkhead status` on hosts that an older version converged."""

import json
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from cluster_fakes import TIERS, facts, tiers

from bulkhead import __version__
from bulkhead.node import probing
from bulkhead.node.application import probe as application_probe
from bulkhead.node.probes import node as probe
from bulkhead.status.facts import parse_node
from bulkhead.status.host_facts import Facts, Release
from bulkhead.status.report import DEGRADED
from bulkhead.status.view import view

RELEASED = "86baed9"


def cluster(version: str, request_queue: str = "active") -> Facts:
    nodes = {name: replace(node, version=version) for name, node in facts(TIERS).nodes.items()}
    services = dict.fromkeys(("request-buffer.service", "request-queue.service"), request_queue)
    servers = {name: replace(nodes[name], services=services) for name in TIERS["app_servers"]}
    return facts(TIERS, **nodes | servers)


def test_release_program_of_0_1_0_lists_its_releases(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("release", "service_environment.py"):
        command = ["git", "show", f"{RELEASED}:roles/release/files/{name}"]
        shown = subprocess.run(
            command, cwd=Path(__file__).parent, capture_output=True, text=True, check=False
        )
        if shown.returncode:
            pytest.skip(f"this checkout lacks commit {RELEASED}")
        source = shown.stdout.replace("/etc/bulkhead", str(tmp_path)).replace("os.geteuid()", "0")
        (tmp_path / name).write_text(source.replace("/var/lib/bulkhead", str(tmp_path)))
    settings = dict.fromkeys(("environment_file", "migrate", "migrate_deadline_seconds", "groups"), "")
    settings |= {"application": "forge", "directory": str(tmp_path)}
    (tmp_path / "release.json").write_text(json.dumps(settings))
    (tmp_path / "release.d").mkdir()
    (tmp_path / "releases").mkdir()
    (tmp_path / "current").symlink_to("releases/0123456789ab")
    monkeypatch.setattr(application_probe, "RELEASE_PROGRAM", str(tmp_path / "release"))
    monkeypatch.setattr(probing, "LIMIT_SECONDS", 60)

    node = parse_node("app1", {"parts": {"release": application_probe.release({})}, "errors": {}})
    assert node.release == Release(current="0123456789ab", previous=None, running={})


@pytest.mark.parametrize(
    ("key", "hint"), [("", "bulkhead secrets && bulkhead converge"), ("a-key", "bulkhead converge")]
)
def test_cluster_of_0_1_0_has_one_finding(key: str, hint: str) -> None:
    environment = tiers(postgres_backup_key=key, volumes=[{"id": "volume1", "state": "active"}])
    report = view(environment, cluster("0.1.0", "not installed"))
    assert [finding.hint for finding in report.findings] == [hint]
    assert report.exit_code == DEGRADED
    assert report.outdated == tuple(environment.everyone)


@pytest.mark.parametrize(("version", "findings"), [("0.2.0.dev", 1), (__version__, 0), ("10.0.0", 0)])
def test_converge_is_due_only_for_older_versions(version: str, findings: int) -> None:
    assert len(view(tiers(), cluster(version)).findings) == findings


def test_real_problems_are_still_reported() -> None:
    assert len(view(tiers(), cluster("0.1.0", "inactive")).findings) == 3
    assert len(view(tiers(), cluster(__version__, "not installed")).findings) == 2


def test_probe_recognizes_each_version(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    markers = {
        str(tmp_path / Path(file).name): version for file, version in probe.UNRECORDED_VERSIONS.items()
    }
    monkeypatch.setattr(probe, "UNRECORDED_VERSIONS", markers)
    monkeypatch.setattr(probe, "VERSION", tmp_path / "version")
    assert probe.version({}) is None
    for file, version in (("bulkhead-operators", "0.1.0"), ("format", "0.2.0.dev"), ("version", "3.0.0")):
        (tmp_path / file).write_text("3.0.0\n")
        assert probe.version({}) == version
