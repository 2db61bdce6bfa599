"""The application keeps a database outside the cluster, as docs/application.md#settings describes."""

import secrets
import subprocess

from bulkhead.config import inventory
from tests.lab_operator import STATE, bulkhead, container, healthy_status, run
from tests.scenario import only_long
from tests.sequence.site import Site

DESCRIPTION = STATE / "inventory/group_vars/all/application.yml"
VAULT = STATE / "inventory/group_vars/all/secrets.yml"
ADDRESS = "198.18.45.99"  # the outsider's
INSTALL = """
apt-get -q update && apt-get -qy install --no-install-recommends postgresql
pg_conftool set listen_addresses '*'
echo 'hostssl all all samenet scram-sha-256' >>"$(pg_conftool --short show hba_file)"
pg_ctlcluster $(pg_lsclusters --no-header | cut -d' ' -f1) main restart
"""


def outside(command, data):
    podman = ["podman", "exec", "--interactive", "--user=postgres", container("outsider")]
    return subprocess.check_output([*podman, *command.split()], input=data).decode().split()


def move_out(dump):
    """Copies the cluster's database to the outsider, and returns its URL."""
    password = secrets.token_hex()
    run("podman", "exec", container("outsider"), "sh", "-ec", INSTALL)
    outside(
        "psql -X", f"CREATE ROLE old LOGIN PASSWORD '{password}@'; CREATE DATABASE old OWNER old".encode()
    )
    bulkhead("db.dump", str(dump))
    outside("pg_restore --no-owner --no-acl --role=old --dbname=old", dump.read_bytes())
    return f"postgres://old:{password}%40@{ADDRESS}/old?sslmode=require"


@only_long
def test_rows_go_to_the_outside_database_and_commands_say_so(tmp_path):
    url, site = move_out(tmp_path / "dump"), Site(inventory.load())
    rows = site.request("GET", "/rows", site.addresses[0])
    saved = {file: file.read_text() for file in (DESCRIPTION, VAULT)}
    try:
        DESCRIPTION.write_text(saved[DESCRIPTION].replace("[SECRET_KEY]", "[SECRET_KEY, DATABASE_URL]"))
        output = subprocess.check_output(["bulkhead", "secrets.set", "DATABASE_URL"], input=url, text=True)
        assert "bulkhead converge" in output
        assert url not in bulkhead("converge")
        for number, address in enumerate(site.addresses):
            assert site.request("POST", f"/rows/{number}", address)
        newest = b"SELECT number FROM entries_row ORDER BY id DESC LIMIT 3"
        assert outside("psql -XAt old", newest) == ["2", "1", "0"]
        assert "own_database" in [notice["code"] for notice in healthy_status()["notices"]]
        assert "does not protect" in bulkhead("db.switchover", "--dry-run")
    finally:
        for file, text in saved.items():
            file.write_text(text)
        bulkhead("converge")
    assert sorted(site.request("GET", "/rows", site.addresses[0])) == sorted(rows)
