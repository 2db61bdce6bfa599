"""A standby follows the next primary before Patroni repoints it."""

import signal
import subprocess

import pytest

from bulkhead.node.databases import follow

pytestmark = pytest.mark.real_programs


def test_standby_follows_the_promoted_member(tmp_path, monkeypatch):
    old, other, new = ({"name": f"db{number}", "host": f"192.0.2.{number}"} for number in (1, 2, 3))
    script = follow.FOLLOW.replace("/etc/patroni", str(tmp_path)).replace("~postgres", str(tmp_path))
    monkeypatch.setattr(follow, "FOLLOW", script)
    (tmp_path / "config.yml").write_text(f"postgresql:\n  data_dir: {tmp_path}\n")
    files = {
        ".pgpass.patroni": "{}:5432:*:replicator:secret\n",
        "postgresql.conf": "primary_conninfo = 'user=replicator host={} port=5432'\n",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text.format(old["host"]))

    with subprocess.Popen(["sleep", "30"]) as postmaster:
        (tmp_path / "postmaster.pid").write_text(f"{postmaster.pid}\n{tmp_path}\n")
        follow.await_successor(old, [other, new], lambda member: member is new)

    assert postmaster.returncode == -signal.SIGHUP
    for name, text in files.items():
        assert (tmp_path / name).read_text() == text.format(new["host"])
