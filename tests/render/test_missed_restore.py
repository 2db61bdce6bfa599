"""No load balancer routes to a member that has missed a restore, with the hosts' version of HAProxy."""

import json
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from test_haproxy import POOL, Checker, inputs, write

STORIES = {
    "absent_standby": {"returned": ["db1"], "reloaded": ["db1"], "rebuilt": False, "cloned": ["db1", "db3"]},
    "frozen_with_standby": {"waiting": [], "closed": True, "resumed": ["db2"]},
    "frozen_with_primary": {"waiting": False, "resumed": False},
    "paused_clock": {"in time": True, "resumed": False},
    "partitioned_with_standby": {"healed": False},
    "replaced_database": {"returned": ["db2"], "caught up": ["db2", "db3"]},
    # Here the standbys lag, and must keep serving.
    "failover": {"no primary": ["db2", "db3"], "promoted": ["db3"], "following": ["db3"]},
    "reload": {"reloaded": ["db2", "db3"]},
}

pytestmark = pytest.mark.real_programs


def play(checker: Checker, root: Path, story: str) -> object:
    """Each story has its own addresses and sockets, so that all can run at once."""
    network = f"127.0.{1 + list(STORIES).index(story)}"
    node = [{"name": "node", "address": f"{network}.1"}]
    variables = inputs(
        {"web": POOL},
        [],
        node,
        haproxy_public_addresses=[f"{network}.1"],
        haproxy_internal_addresses=[f"{network}.1"],
        haproxy_postgres_servers=[{"name": f"db{n}", "address": f"{network}.1{n}"} for n in (1, 2, 3)],
        haproxy_postgres_port=7432,
        haproxy_pgbouncer_port=8432,
        haproxy_rabbitmq_servers=[],
        haproxy_threads=2,
    )
    write(root, story, variables)
    file = root / story / "haproxy.cfg"
    text = re.sub(r"(verifyhost|check-sni) db\d", r"\1 node", file.read_text())  # the certificate's name
    file.write_text(re.sub(r"/(run|var/lib)/haproxy", f"/run/{story}", text))
    shutil.copy(Path(__file__).with_name("missed_restore.py"), root / story)
    result = checker("python3", f"/x/{story}/missed_restore.py", f"/x/{story}", story, network)
    return json.loads(result.stdout) if result.returncode == 0 else result.stderr[-1000:]


def test_only_members_with_current_data_get_connections(checker: Checker, checked_directory: Path) -> None:
    with ThreadPoolExecutor(len(STORIES)) as pool:
        results = pool.map(partial(play, checker, checked_directory), STORIES)
    assert dict(zip(STORIES, results, strict=True)) == STORIES
