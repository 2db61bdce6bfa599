"""The reset of etcd's passwords, against a real member on loopback."""

import grp
import os
import re
import shutil
import socket
import subprocess

import pytest

from bulkhead.node.etcd_gateway import EtcdError, Gateway, encode, is_password
from bulkhead.node.probes import etcd_reset
from bulkhead.node.waiting import poll_until

pytestmark = [
    pytest.mark.real_programs,
    pytest.mark.skipif(not shutil.which("etcd"), reason="needs etcd; the scenario tutorial has it"),
]


@pytest.fixture
def member(tmp_path, monkeypatch):
    """Returns its endpoint. It restarts with the variables of the drop-in, as under systemd."""
    with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
        endpoint, peer = (f"127.0.0.1:{one.getsockname()[1]}" for one in (first, second))
    openssl = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
    openssl += " -addext subjectAltName=IP:127.0.0.1 -keyout node.key -out ca.crt"
    subprocess.run(openssl.split(), cwd=tmp_path, check=True, capture_output=True)
    command = f"""etcd --name=one --cert-file=ca.crt --key-file=node.key --bcrypt-cost=4
        --listen-client-urls=https://{endpoint} --advertise-client-urls=https://{endpoint}
        --listen-peer-urls=http://{peer} --initial-advertise-peer-urls=http://{peer}
        --initial-cluster=one=http://{peer}"""
    running = []

    def stop():
        for process in running:
            process.terminate()
            process.wait()

    def is_healthy():
        try:
            return Gateway(endpoint, f"{tmp_path}/ca.crt").healthy()
        except OSError:
            return False

    def restart():
        stop()
        drop_in = etcd_reset.DROP_IN.read_text() if etcd_reset.DROP_IN.exists() else ""
        environment = os.environ | dict(re.findall(r"Environment=(\w+)=(.+)", drop_in))
        running.append(subprocess.Popen(command.split(), cwd=tmp_path, env=environment))
        assert poll_until(is_healthy, seconds=300, poll_seconds=0.5)

    monkeypatch.setattr(etcd_reset, "DIRECTORY", tmp_path / "run")
    monkeypatch.setattr(etcd_reset, "DROP_IN", tmp_path / "etcd.service.d/reset.conf")
    monkeypatch.setattr(etcd_reset, "GROUP", grp.getgrgid(os.getgid()).gr_name)
    monkeypatch.setattr(etcd_reset, "PKI", f"{tmp_path}/")
    monkeypatch.setattr(etcd_reset, "_restart", restart)
    monkeypatch.setattr(etcd_reset.signal, "signal", lambda *_: None)
    try:
        restart()
        yield endpoint
    finally:
        stop()


def test_lost_root_password_is_replaced_and_the_data_stay(member, tmp_path):
    def gateway(token=""):
        return Gateway(member, f"{tmp_path}/ca.crt", token=token)

    gateway().call("kv/put", key=encode("leader"), value=encode("host1"))
    for user in ("root", "operator", "patroni"):
        gateway().call("auth/user/add", name=user, password="old")
    gateway().call("auth/role/add", name="root")
    gateway().call("auth/user/grant", user="root", role="root")
    gateway().call("auth/enable")

    etcd_reset.main({"endpoint": member, "passwords": {"operator": "new", "root": "new"}})

    users = ("root", "operator", "patroni")
    assert [is_password(gateway(), user, "new") for user in users] == [True, True, False]
    assert [is_password(gateway(), user, "old") for user in users] == [False, False, True]
    token = gateway().token("root", "new")
    assert gateway(token).call("kv/range", key=encode("leader"))["count"] == "1"
    assert token.count(".") == 1, "the member no longer signs tokens"
    assert not etcd_reset.DIRECTORY.exists()
    with pytest.raises(EtcdError):
        gateway().call("kv/range", key=encode("leader"))
