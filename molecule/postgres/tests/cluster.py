"""Helpers that use the scenario's cluster as clients and operators do, and stop and start its hosts."""

import base64
import json
import os
import shlex
import ssl
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path
from typing import Any

import testinfra
import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import load
from bulkhead.config.places import FILES
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.status.audit import Audit, Finding
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import Facts
from bulkhead.status.tiers.databases import tier
from bulkhead.status.tiers.databases.members import database
from tests import scenario
from tests.numbered_rows import Rows, written
from tests.scenario import wait_until

STATE = Path(os.environ["BULKHEAD_STATE"])
SECRETS_FILE = STATE / "inventory/group_vars/all/secrets.yml"
SECRETS = yaml.safe_load(SECRETS_FILE.read_text())
MEMBERS = {"db1": "198.18.15.41", "db2": "198.18.15.42", "db3": "198.18.15.43"}
APPLICATION = "forge"
TLS = ssl.create_default_context(cadata=SECRETS["pki_ca_certificate"])


def login() -> dict[str, str]:
    """The application's current login from the secrets file: a test rotates it."""
    values = yaml.safe_load(SECRETS_FILE.read_text())
    return {
        "user": APPLICATION + values.get("login_suffix", ""),
        "password": values["postgres_application_password"],
    }


def ask(path: str, member: str | None = None) -> Any:
    """Patroni's response, from the first member that responds."""
    for name in [member] if member else MEMBERS:
        try:
            with urllib.request.urlopen(
                f"https://{MEMBERS[name]}:8008/{path}", timeout=3, context=TLS
            ) as response:
                return json.load(response)
        except OSError:
            continue
    return {}


def leader() -> str | None:
    """The primary according to most members: one that was just thawed may still report itself."""
    seen = [
        member["name"]
        for name in MEMBERS
        for member in ask("cluster", name).get("members", [])
        if member["role"] == "leader" and member["state"] == "running"
    ]
    names = [name for name in MEMBERS if seen.count(name) >= 2]
    return names[0] if names else None


def is_healthy() -> bool:
    """Checks that one member is the primary and both others could take over."""
    members = ask("cluster").get("members", [])
    standbys = [
        member for member in members if (member["role"], member["state"]) == ("quorum_standby", "streaming")
    ]
    return leader() is not None and len(standbys) == 2


def wait_until_healthy() -> float:
    return wait_until(is_healthy, 240, "one primary and two quorum standbys")


def on_node(member: str, command: str) -> str:
    return str(testinfra.get_host(f"ansible://{member}").check_output(command)).strip()


environment = cache(load)
connections = Connections()  # shared by all polls


def findings() -> dict[tuple[str, str], Finding]:
    """The database findings of `bulkhead status`, by code and subject."""
    nodes = probe_hosts(environment(), connections, environment().hosts("databases"), patient=True)
    if any(node.unreachable for node in nodes.values()):
        connections.close()  # the connection to a restarted host is stale
    audit = Audit(environment(), Facts(seconds=0, nodes=nodes, responses={}))
    database(audit)
    tier._check_collations(audit)
    return {(finding.code, finding.subject): finding for finding in audit.findings}


def found(code: str, value: str = "") -> str | None:
    """The hint of the finding with this code and this value in its message, if there is one."""
    matches = [finding for finding in findings().values() if finding.code == code and value in finding.what]
    return matches[0].hint if matches else None


def podman(action: str, member: str) -> None:
    Nodes("bulkhead-postgres").inject(member, action)


def superuser(member: str, statement: str, database: str = "postgres") -> str:
    """Runs SQL through the local socket, as an operator on the host does."""
    psql = f"sudo -u postgres psql --no-psqlrc -qtA -d {database} -c {shlex.quote(statement)}"
    return on_node(member, f"cd / && {psql}")


def started() -> dict[str, float]:
    """When PostgreSQL started on each member."""
    moment = "SELECT extract(epoch FROM pg_postmaster_start_time())"
    return {member: float(superuser(member, moment)) for member in MEMBERS}


converge = partial(scenario.converge, "postgres")


def rest(member: str, method: str, path: str, *, password: str | None, certificate: bool) -> int:
    """The status of a call to Patroni's REST API, sent from the member's own host."""
    options = ["--cacert", "/etc/bulkhead/pki/ca.crt", "--request", method, "--data", "'{\"loop_wait\": 5}'"]
    if certificate:
        options += ["--cert", "/etc/bulkhead/pki/node.crt", "--key", "/etc/bulkhead/pki/node.key"]
    if password:
        basic = base64.b64encode(f"patroni:{password}".encode()).decode()
        options += ["--header", f"'Authorization: Basic {basic}'"]
    node = testinfra.get_host(f"ansible://{member}")
    address = f"https://{MEMBERS[member]}:8008/{path}"
    return int(
        node.run(f"curl -s -o /dev/null -w '%{{http_code}}' {' '.join(options)} {address}").stdout or 0
    )


def read_path() -> str:
    """The path on which the load balancers ask Patroni whether a standby may be read."""
    roles = yaml.safe_load((FILES / "roles/haproxy/defaults/main.yml").read_text())["haproxy_postgres_roles"]
    return str(next(role["check_path"] for role in roles if role["name"] == "replica"))


def is_read(member: str) -> bool:
    try:
        request = urllib.request.Request(f"https://{MEMBERS[member]}:8008{read_path()}", method="OPTIONS")
        with urllib.request.urlopen(request, timeout=3, context=TLS):
            return True
    except OSError:
        return False


class Numbers(Rows):
    def missing(self, member: str) -> set[int]:
        return self.lacking(
            superuser(member, f"SELECT number FROM numbers WHERE run = '{self.run}'", APPLICATION)
        )

    def all_on(self, member: str) -> bool:
        try:
            return not self.missing(member)
        except AssertionError:  # not running at the moment: a demoted primary restarts
            return False


@contextmanager
def numbering(run: str, patience: float = 2, **as_whom: str) -> Iterator[Numbers]:
    """A client on client1 numbers rows for as long as the block runs."""
    primary = leader()
    assert primary
    superuser(
        primary,
        f"SET ROLE {APPLICATION}; CREATE TABLE IF NOT EXISTS numbers (run text, number int);"
        f" DELETE FROM numbers WHERE run = '{run}'",
        APPLICATION,
    )
    settings = {
        "hosts": list(MEMBERS.values()),
        "patience": patience,
        "authority": SECRETS["pki_ca_certificate"],
        "connection": {"dbname": APPLICATION, **login(), **as_whom},
    }
    with written(Numbers(run), "client1", settings) as numbers:
        yield numbers
