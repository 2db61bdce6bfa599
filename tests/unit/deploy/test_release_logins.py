"""Which processes keep an old login from being revoked."""

import os
import pwd
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from bulkhead.node.errors import Refusal
from bulkhead.node.release import logins
from bulkhead.node.release.logins import Process
from bulkhead.node.release.services import Pool

MASTER, WORKER = 10, 11
BEFORE, ROTATED, AFTER = 1000, 2000, 3000
POOL, TIMER = "shop-web@0123456789ab.service", "shop-timer-report.service"


@pytest.fixture
def node(tmp_path, monkeypatch):
    pool = Pool("shop", "web", {"start_deadline_seconds": 1, "drain_deadline_seconds": 1}, {})
    pool.runtime = tmp_path / "web"
    (environment := tmp_path / "environment").write_text('DATABASE_USER="shop_2"\n')
    os.utime(environment, (ROTATED, ROTATED))
    monkeypatch.setattr(logins.settings, "is_installed", lambda _: True)
    monkeypatch.setattr(logins.systemd, "shown", lambda *_: {POOL: {"MainPID": str(MASTER)}})
    return SimpleNamespace(application="shop", environment_file=environment, services=[pool])


@pytest.mark.parametrize(
    ("process", "is_reloaded", "is_stale"),
    [
        (Process(MASTER, POOL, BEFORE, "shop"), True, False),
        (Process(WORKER, POOL, AFTER, "shop"), True, False),
        (Process(WORKER, POOL, BEFORE, "shop"), True, True),
        (Process(WORKER, POOL, AFTER, "shop"), False, True),
        (Process(WORKER, POOL, BEFORE, "shop_2"), False, False),
        (Process(WORKER, TIMER, BEFORE, "shop"), True, True),
        (Process(WORKER, TIMER, BEFORE, None), True, True),
        (Process(WORKER, TIMER, AFTER, None), True, False),
        (Process(WORKER, "session-1.scope", AFTER, "shop"), True, True),
        (Process(WORKER, "session-1.scope", BEFORE, None), True, False),
    ],
)
def test_process_with_an_old_login_is_named(node, monkeypatch, process, is_reloaded, is_stale):
    if is_reloaded:
        (loaded := Path(f"{node.services[0].runtime}@0123456789ab/login.shop_2")).parent.mkdir()
        loaded.touch()
        os.utime(loaded, (ROTATED, ROTATED))
    monkeypatch.setattr(logins, "_processes", lambda _: [process])
    if is_stale:
        with pytest.raises(Refusal, match=rf"{process.unit} \(pid {process.pid}\)"):
            logins.require_current(node, "shop_2", 0)
    else:
        logins.require_current(node, "shop_2", 0)


def test_host_without_the_new_settings_refuses(node):
    with pytest.raises(Refusal, match="shop_3"):
        logins.require_current(node, "shop_3", 0)


def test_login_of_a_real_process_is_read():
    node = SimpleNamespace(application=pwd.getpwuid(os.getuid()).pw_name)
    with subprocess.Popen(
        ["cat"], stdin=subprocess.PIPE, env={"DATABASE_USER": "shop", "PATH": os.defpath}
    ) as cat:
        assert [process.login for process in logins._processes(node) if process.pid == cat.pid] == ["shop"]
