"""The manual's everyday tasks, in order, on the cluster that test_tutorial.py has built."""

import json
import os
import shlex
import shutil
import ssl
import subprocess
import sys
import time
from base64 import b64encode
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPException

import pytest
import yaml

from bulkhead.errors import FailedError, PartialError, RefusedError, SettingsError
from bulkhead.node.waiting import poll_until
from bulkhead.status.outside import Connection
from tests.load import visitors
from tests.pebble import shell
from tests.tutorial import DOMAIN, SERVERS, commands, rebootable_servers

ADDRESSES = list(SERVERS.values())
FIRST, *_, LAST = SERVERS
RUNNER = "bulkhead-tutorial-ca"  # stands in for the machines of CI and of staging
VARIABLES = "inventories/production/group_vars/all"
PAGE = "<h1>Zurück um 9</h1> {{ 'soon' }} 100%[src]\n"
# What Heroku adds to a database.
FOREIGN = """
    CREATE SCHEMA heroku_ext; CREATE SCHEMA _heroku;
    CREATE EXTENSION pg_stat_statements SCHEMA heroku_ext; CREATE EXTENSION citext SCHEMA heroku_ext;
    CREATE FUNCTION _heroku.log() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
    CREATE EVENT TRIGGER log_create_ext ON ddl_command_end EXECUTE FUNCTION _heroku.log();
    CREATE TABLE members AS SELECT ('Ann' || n)::heroku_ext.citext AS name, md5(n::text)
        FROM generate_series(1, 300000) AS n;
    ALTER TABLE members OWNER TO u7abc; ALTER SCHEMA public OWNER TO u7abc;
    GRANT USAGE ON SCHEMA heroku_ext TO u7abc;
"""


class Operator:
    def __init__(self, reader):
        self.reader, self.project = reader, reader.directory
        self._context = ssl.create_default_context(cafile=reader.home / "root.crt")

    def run(self, command, *, code=0, answer="yes"):
        started = time.monotonic()
        result = self.reader.run(command, capture=True, answer=answer)
        print(
            f"\n$ {command}\n{result.stdout}{result.stderr}({time.monotonic() - started:.0f} s)", flush=True
        )
        assert result.returncode == code
        return result.stderr + result.stdout

    def pipe(self, text, command):
        return self.run(shlex.join(["sh", "-c", f"printf %s {shlex.quote(text)} | {command}"]))

    def findings(self):
        status = json.loads(self.reader.run("bulkhead status --json", capture=True).stdout)
        return {finding["code"] for finding in status["findings"] if finding["severity"] != "notice"}

    def get(self, path="/", address=ADDRESSES[0], **headers):
        with closing(Connection(address, DOMAIN, self._context, timeout_seconds=15)) as connection:
            connection.request("GET", path, headers={"Host": DOMAIN, **headers})
            response = connection.getresponse()
            response.text = response.read().decode()
        return response

    def statuses(self):
        return [self.get("/", address).status for address in ADDRESSES]

    def read(self, address):
        """The cause of the failure, or ""."""
        try:
            status = self.get("/", address).status
        except (OSError, HTTPException) as error:
            return repr(error)
        return "" if status == 200 else str(status)

    @contextmanager
    def traffic(self):
        """Four requests a second, of which none may fail."""
        clients = {address: partial(self.read, address) for address in ADDRESSES}
        with visitors("traffic", clients, pause_seconds=0.75) as visits:
            yield
        assert visits
        assert visits.failed() == []

    def change_source(self):
        with (self.reader.home / "shop/hello/urls.py").open("a") as file:
            file.write("# changed\n")


@pytest.fixture
def operator(reader):
    return Operator(reader)


def live_release():
    return shell(FIRST, "readlink /srv/shop/current")


def as_ci(script, **variables):
    environment = [f"--env={name}={value}" for name, value in variables.items()]
    command = [
        "podman",
        "exec",
        "--user=ci",
        "--workdir=/home/ci",
        *environment,
        RUNNER,
        "bash",
        "-ec",
        script,
    ]
    return subprocess.run(command, stdin=subprocess.DEVNULL, timeout=900).returncode


def test_tag_is_previewed_and_deployed(operator):
    before = live_release()
    operator.change_source()
    for command in ("init -q", "add .", "commit -qm Change", "tag -f v1.4"):
        operator.run(
            f"git -C {operator.reader.home}/shop -c user.name=A -c user.email=a@example.org {command}"
        )
    operator.change_source()
    with operator.traffic():
        operator.run("bulkhead deploy --ref v1.4")
    assert (tagged := live_release()) != before
    operator.run("bulkhead deploy --dry-run")
    assert live_release() == tagged


def test_shells_and_restart(operator):
    assert "ID=debian" in operator.pipe("cat /etc/os-release", "bulkhead ssh host1")
    assert "shop,false" in operator.pipe("SELECT user || ',' || pg_is_in_recovery()", "bulkhead db.shell")
    assert "1764" in operator.pipe("print(42 ** 2)", "bulkhead app.run python manage.py shell")

    def workers():
        return [shell(server, "pgrep --newest --full --uid shop gunicorn") for server in SERVERS]

    before = workers()
    with operator.traffic():
        operator.run("bulkhead app.restart")
    assert all(map(str.__ne__, before, workers()))


def test_dump_with_foreign_owners_is_loaded(operator):
    operator.run("bulkhead db.dump shop.dump")
    file = operator.project / "shop.dump"
    assert file.stat().st_mode & 0o777 == 0o600
    elsewhere = f"""
        cd $(mktemp -d); export PGHOST=$PWD PATH=$PATH:/usr/lib/postgresql/17/bin
        (initdb -N data && pg_ctl -D data -o "-h '' -k $PWD" -l log start) >/dev/null </dev/null
        createuser u7abc; pg_restore --no-owner -d postgres
        psql -qc {shlex.quote(FOREIGN)}; pg_dump -Fc; pg_ctl -sD data stop"""
    command = ["podman", "exec", "--interactive", "--user=postgres", FIRST, "sh", "-ec", elsewhere]
    dump = subprocess.check_output(command, input=file.read_bytes())
    operator.run("bulkhead db.load README.md", code=SettingsError.exit_code)
    file.write_bytes(dump[:-1000] + bytes(5))  # its end looks complete, so only the load can fail
    output = operator.run("bulkhead db.load shop.dump --no-backup --yes", code=FailedError.exit_code)
    assert "is unchanged" in output
    file.write_bytes(dump)
    output = operator.run("bulkhead db.load shop.dump", answer="production")
    for line in output.splitlines()[-len(SERVERS) :]:
        operator.run(line)  # undrain
    assert "DELETE 1" in operator.pipe("DELETE FROM members WHERE name = 'ANN300000'", "bulkhead db.shell")
    assert operator.statuses() == [200] * 3


def test_password_and_redirect(operator):
    operator.reader.pebble.point(www := f"www.{DOMAIN}", ADDRESSES, list(SERVERS))
    (operator.project / "maintenance.html").write_text(PAGE)
    (operator.project / VARIABLES / "site.yml").write_text(
        f"public_names: [{DOMAIN}, {www}]\nredirect_other_names: true\nmaintenance_page: maintenance.html\n"
    )
    (login := operator.project / VARIABLES / "login.yml").write_text(
        "site_login: {user: team, open_paths: [/webhooks/]}"
    )
    operator.pipe("it's é: {{ x", "bulkhead secrets.set site_password")
    operator.run("bulkhead check")
    operator.run("bulkhead converge load_balancers")
    login.unlink()  # the next test converges
    response = operator.get("/a?b=c", Host=www)
    assert (response.status, response.headers["Location"]) == (308, f"https://{DOMAIN}/a?b=c")
    paths = {"/": 401, "/webhooks/a": 404, "/webhooks/%2e%2e/static/a": 401}
    assert {path: operator.get(path).status for path in paths} == paths
    for password, status in (("it's é: {{ x", 200), ("wrong", 401)):
        assert operator.get(Authorization=b"Basic " + b64encode(f"team:{password}".encode())).status == status
    assert operator.get(**{"X-Bulkhead-Pass": ""}).status == 401


def test_operator_is_added(operator):
    shell(RUNNER, "apt-get install -qq --no-install-recommends git openssh-client; useradd -m ci")
    assert as_ci("ssh-keygen -q -t ed25519 -N '' -C ci -f ~/ci-key") == 0
    assert as_ci("ssh-keygen -q -t ed25519 -N '' -C deploy -f ~/deploy-key") == 0
    deployer = {"name": "ci", "role": "deployer", "keys": [shell(RUNNER, "cat ~ci/deploy-key.pub").strip()]}
    with (operator.project / VARIABLES / "operators.yml").open("a") as file:
        file.write(f"      - {shell(RUNNER, 'cat ~ci/ci-key.pub').strip()}\n  - {json.dumps(deployer)}\n")
    operator.run("bulkhead converge")
    assert can_log_in() == [True] * 3


def can_log_in():
    ssh = "ssh -q -i ci-key -o BatchMode=yes -o UserKnownHostsFile=seen -o StrictHostKeyChecking=accept-new"
    return [as_ci(f"{ssh} bulkhead@{address} sudo true") == 0 for address in ADDRESSES]


def test_ci_deploys_in_maintenance_mode_and_an_operator_rolls_back(operator, tmp_path):
    operator.run("bulkhead maintenance.on --allow 203.0.113.7")
    assert (operator.statuses(), operator.get().text) == ([503] * 3, PAGE)
    assert "maintenance_mode" in operator.findings()
    before, home = live_release(), operator.reader.home
    operator.change_source()
    shutil.copytree(operator.project, tmp_path / "cluster", ignore=shutil.ignore_patterns(".*"))
    shutil.copytree(home / "shop", tmp_path / "application")
    shutil.copy(wheel := next(home.glob("*.whl")), tmp_path)
    subprocess.run(["podman", "cp", f"{tmp_path}/.", f"{RUNNER}:/home/ci"], check=True)
    shell(RUNNER, "chown -R ci: /home/ci")
    values = {
        "SSH_KEY": shell(RUNNER, "cat ~ci/deploy-key").strip(),
        "BULKHEAD_PACKAGE": f"./{wheel.name}",
    }
    # What the workflow's action installs.
    subprocess.run(["podman", "cp", f"{sys.base_prefix}/.", f"{RUNNER}:/opt/python"], check=True)
    runner = {"RUNNER_TEMP": "/home/ci", "PATH": f"/opt/python/bin:{os.defpath}"}
    workflow = yaml.safe_load((operator.project / "ci/deploy.yml").read_text())
    for step in workflow["jobs"]["deploy"]["steps"]:
        if "run" in step:
            assert (
                as_ci(
                    step["run"],
                    **runner,
                    **{name: values.get(name, text) for name, text in step["env"].items()},
                )
                == 0
            )
    assert live_release() != before
    store = shutil.move(operator.project / ".releases", tmp_path)
    operator.run("bulkhead rollback")
    # The store also records which changes this checkout has applied, and the project is not in Git.
    shutil.copytree(store, operator.project / ".releases", dirs_exist_ok=True)
    assert live_release() == before
    operator.run("bulkhead maintenance.on --allow 198.18.53.0/24,2001:db8::/32")
    assert operator.statuses() == [200] * 3
    operator.run("bulkhead maintenance.off")


def test_nobody_was_notified(operator):
    def delivered():
        journal = "".join(shell(server, "journalctl --all --unit=webhook --output=cat") for server in SERVERS)
        entries = [json.loads(line) for line in journal.splitlines() if line.startswith("{")]
        # Every host of the lab reports this machine's disk.
        return {entry["message"]["labels"]["alertname"] for entry in entries} - {
            "DiskSpaceLow",
            "DiskFillingUp",
        }

    operator.run("bulkhead alerts.test")
    assert poll_until(delivered, seconds=60, poll_seconds=2) == {"TestNotification"}


def test_maintenance_mode_with_a_dead_host(operator):
    operator.run("bulkhead maintenance.on")
    subprocess.run(["podman", "kill", LAST], check=True)
    try:
        operator.run("bulkhead maintenance.off", code=PartialError.exit_code)
        assert operator.get("/livez").text != PAGE
    finally:
        subprocess.run(["podman", "start", LAST], check=True)
    assert poll_until(lambda: "maintenance_mode" in operator.findings(), seconds=120, poll_seconds=3)
    operator.run("bulkhead maintenance.off")
    assert not poll_until(operator.findings, lambda codes: not codes, seconds=400, poll_seconds=10)


def test_operator_is_removed(operator):
    def credentials():
        files = "/etc/bulkhead/pki/ca.crt /etc/bulkhead/pki/node.key /etc/haproxy/users.cfg"
        return {line for server in SERVERS for line in shell(server, f"sha256sum {files}").splitlines()}

    file, before = operator.project / VARIABLES / "operators.yml", credentials()
    file.write_text("".join(line for line in file.read_text().splitlines(True) if not line.endswith(" ci\n")))
    password = shutil.copy(operator.project / ".vault-password", operator.reader.home)
    shell(FIRST, "cp /etc/bulkhead/pki/node.crt /etc/bulkhead/pki/node.key /root")
    *first, last = commands([], "team.md")
    with rebootable_servers():
        for command in first:
            operator.run(command)
    assert can_log_in() == [False] * 3
    operator.run(
        f"env ANSIBLE_VAULT_PASSWORD_FILE={password} bulkhead settings", code=SettingsError.exit_code
    )
    with operator.traffic():
        operator.run(last)
    assert credentials().isdisjoint(before)
    for port in (2380, 8001, 3902):  # etcd, the web pool, the object store
        request = (
            f"curl --http1.1 -sko /dev/null --cert node.crt --key node.key https://{ADDRESSES[1]}:{port}"
        )
        shell(FIRST, f"cd /etc/bulkhead/pki && {request} && cd /root && ! {request}")
    operator.run("bulkhead db.backup")
    assert not poll_until(operator.findings, lambda codes: not codes, seconds=400, poll_seconds=10)


def test_lost_vault_is_recovered(operator):
    def on_hosts():
        backup_key = "grep -h cipher-pass /etc/pgbackrest/pgbackrest.conf"
        return {shell(server, f"{backup_key}; grep SECRET_KEY= /etc/shop/environment") for server in SERVERS}

    before, authority = on_hosts(), shell(FIRST, "cat /etc/bulkhead/pki/ca.crt")
    (operator.project / VARIABLES / "secrets.yml").unlink()
    operator.run("bulkhead secrets")
    # Only the operator knows this secret, and the inventory is invalid without it.
    (receiver := operator.project / VARIABLES / "receiver.yml").write_text(
        "monitor_secrets: {team: 'http://127.0.0.1:9/'}"
    )
    assert "postgres_backup_key" in operator.run("bulkhead converge", code=RefusedError.exit_code)
    receiver.unlink()
    assert shell(FIRST, "cat /etc/bulkhead/pki/ca.crt") == authority

    (operator.project / ".vault-password").unlink()
    with operator.traffic():
        assert "Not recovered" in operator.run("bulkhead secrets.recover")
        operator.run("bulkhead secrets.replace-ca")
    assert on_hosts() == before
    assert authority not in shell(FIRST, "cat /etc/bulkhead/pki/ca.crt")
    assert shell(FIRST, "systemctl show --property=Environment etcd").count("jwt") == 0
    operator.run("bulkhead db.drill")  # reads a backup from before the loss
    operator.run("bulkhead deploy")
    assert not poll_until(operator.findings, lambda codes: not codes, seconds=400, poll_seconds=10)


def test_staging_is_added(operator):
    subprocess.run(["podman", "update", "--memory=4g", RUNNER], check=True, capture_output=True)
    address = operator.reader.pebble.address
    operator.run(f"bulkhead environment.add staging --hosts bulkhead@{address} --backups none --notify none")
    operator.run("bulkhead --env staging converge")
    operator.run("bulkhead --env staging deploy")
    assert address in operator.run("bulkhead --env staging status")
    assert address not in operator.run("bulkhead status")
