"""Today's host programs restore the backups and install the releases of formats 1 and 2.

The programs of the commits that wrote those formats come from Git, and write the data in a container.
"""

import json
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Any

import jinja2
import pytest
import yaml
from checker_image import IMAGE

from tests.scenario import only_long

pytestmark = only_long  # it installs PostgreSQL, and needs Git's history

ROOT = Path(__file__).resolve().parents[2]
COMMITS = {"format-1": "6eae24ed", "format-2": "b60f1d13"}
TODAY = "today"
SOURCES = ("bulkhead/node", "roles/pgbackrest")
PACKAGES = "git pgbackrest postgresql-17 python3-psycopg2 python3-venv restic zstd"
POSTGRES, DATA = "/usr/lib/postgresql/17/bin", "/var/lib/postgresql/17/shop"
RELEASE, KEY = "0123456789ab", "not-a-secret"


@dataclass(frozen=True)
class Host:
    container: str
    sources: Path  # /sources in the container: a directory for each version

    def run(self, script: str, *, user: str = "root", stdin: str = "") -> str:
        command = ["podman", "exec", "--interactive", f"--user={user}", self.container, "sh", "-ec", script]
        result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=600)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout.strip()

    def write(self, path: str, content: str) -> None:
        self.run(f"install -D --mode=644 /dev/stdin {path}", stdin=content)

    def program(self, version: str, package: str, *arguments: str, redirect: str = "", **options: str) -> str:
        main = f"import sys; from bulkhead.node.{package}.commands import main; sys.exit(main(sys.argv[1:]))"
        python = shlex.join(["python3", "-Bc", main, *arguments])
        return self.run(f"PYTHONPATH=/sources/{version} {python} {redirect}", **options)

    def sql(self, statement: str) -> str:
        return self.run("psql -qAt --set=ON_ERROR_STOP=1", user="postgres", stdin=statement)

    def configure_pgbackrest(self, version: str) -> None:
        """With that version's template, and a repository on this host."""
        role = self.sources / version / "roles/pgbackrest"
        environment = jinja2.Environment(trim_blocks=True, autoescape=False)  # noqa: S701 - no HTML
        environment.filters["product"] = product
        variables = yaml.safe_load((role / "defaults/main.yml").read_text()) | {
            "pgbackrest_stanza": "shop",
            "pgbackrest_data_directory": DATA,
            "pgbackrest_key": KEY,
            "__pgbackrest_names": ["local"],
        }
        template = environment.from_string((role / "templates/pgbackrest.conf.j2").read_text())
        self.write("/etc/pgbackrest/pgbackrest.conf", template.render(variables))
        self.write("/etc/pgbackrest/repositories", "local\n")


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    sources = tmp_path_factory.mktemp("sources")
    sources.chmod(0o755)
    for version, commit in COMMITS.items():
        archive = subprocess.check_output(
            ["git", "archive", f"--prefix={version}/", commit, *SOURCES], cwd=ROOT
        )
        subprocess.run(["tar", "--extract"], input=archive, cwd=sources, check=True)
    for directory in SOURCES:
        shutil.copytree(ROOT / directory, sources / TODAY / directory)
    options = ["--detach", "--rm", "--network=host", f"--volume={sources}:/sources:ro"]
    container = subprocess.check_output(
        ["podman", "run", *options, IMAGE, "sleep", "1800"], text=True
    ).strip()
    try:
        host = Host(container, sources)
        host.write("/etc/postgresql-common/createcluster.d/none.conf", "create_main_cluster = false\n")
        host.run("apt-get update -qq")
        host.run(f"DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends {PACKAGES}")
        yield host
    finally:
        subprocess.run(["podman", "rm", "--force", "--time=0", container], capture_output=True, check=True)


def start_postgres(host: Host, settings: str = "") -> None:
    options = shlex.quote(f"-c listen_addresses= {settings}")
    host.run(f"{POSTGRES}/pg_ctl start -D {DATA} -l /tmp/postgres.log -o {options}", user="postgres")


def stop_postgres(host: Host) -> None:
    host.run(f"{POSTGRES}/pg_ctl stop -D {DATA}", user="postgres")


def write_database_backup(host: Host, version: str) -> str:
    """Row 1 is in a full backup, 2 in an incremental one, 3 and 4 in WAL. Returns a time between 3 and 4."""
    host.run("""
        rm -rf /var/lib/postgresql/* /var/lib/pgbackrest/* /run/postgres-backup
        install -d --owner=postgres /run/postgres-backup /var/lib/postgresql/pgbackrest""")
    host.configure_pgbackrest(version)
    host.run(f"{POSTGRES}/initdb --no-sync --data-checksums {DATA}", user="postgres")
    start_postgres(host, "-c archive_mode=on -c archive_command='pgbackrest --stanza=shop archive-push %p'")
    host.sql("CREATE TABLE orders (number int)")
    for number, kind in enumerate(("full", "incr"), start=1):
        host.sql(f"INSERT INTO orders VALUES ({number})")
        options = ("--stanza=shop", "--repository=local", "--hour=2", "--full-days=7")
        host.program(version, "postgres_backup", kind, *options, user="postgres")
    # The pause, because repositories have whole seconds.
    target = host.sql("INSERT INTO orders VALUES (3); DO 'BEGIN PERFORM pg_sleep(1); END'; SELECT now()")
    host.sql("INSERT INTO orders VALUES (4); SELECT pg_switch_wal()")
    stop_postgres(host)
    host.run(f"rm -r {DATA}")
    return target


@pytest.mark.parametrize("version", COMMITS)
def test_database_is_restored_to_a_point_in_time(host: Host, version: str) -> None:
    target = write_database_backup(host, version)
    host.configure_pgbackrest(TODAY)
    patroni = {"scope": "shop", "postgresql": {"bin_dir": POSTGRES, "data_dir": DATA, "parameters": {}}}
    host.write("/etc/patroni/config.yml", json.dumps(patroni))

    source = json.loads(host.program(TODAY, "database_restore", "source", target))["source"]
    assert source["backup"]["kind"] == "incr"
    order = {"id": "1", "target": target, "backup": source["backup"]["label"], "timeline": source["timeline"]}
    options = [f"--{name}={value}" for name, value in order.items()]
    host.program(TODAY, "database_restore", "run", "cluster", *options, user="postgres")

    start_postgres(host)
    assert host.sql("SELECT number FROM orders ORDER BY number").split() == ["1", "2", "3"]
    stop_postgres(host)


@pytest.mark.parametrize("version", COMMITS)
def test_volume_is_restored(host: Host, version: str) -> None:
    path, state = f"/srv/volumes/{version}", "/var/lib/bulkhead-volume-backup"
    store = {"name": "local", "location": f"/var/lib/restic/{version}", "environment": {}, "options": []}
    volume = {"id": "uploads", "path": path, "password": KEY, "local": True, "stores": [store]}
    settings = {"user": "", "hour": 2, "kept_days": 7, "sample_megabytes": 1, "ca_file": ""}
    host.write("/etc/bulkhead/volume-backup.json", json.dumps({"volumes": [volume], **settings}))
    host.write(f"{path}/media/café.txt", "an upload")
    git = f"git -C {path}/shop -c user.name=Ann -c user.email=ann@example.com"
    host.run(f"mkdir -p {state} {path}/shop; {git} init -q; {git} commit -q --allow-empty -m first")
    host.run(f"git clone -q --bare {path}/shop {path}/shop.git; rm -r {path}/shop")
    host.program(version, "volume_backup", "now")
    host.run(f"rm -r {path}/* {state}/*")

    report = json.loads(host.program(TODAY, "volume_backup", "look"))
    (snapshot,) = report["uploads"]["stores"]["local"]["snapshots"]
    order = {"id": "1", "volume": "uploads", "path": "", "into": "", "store": "local", "in_place": True}
    host.write(f"{state}/.restore.json", json.dumps({"order": {**order, "snapshots": [snapshot["id"]]}}))
    host.program(TODAY, "volume_backup", "restore")

    assert host.run(f"cat {path}/media/café.txt") == "an upload"
    assert host.run(f"git -C {path}/shop.git log --format=%s") == "first"
    assert json.loads(host.run(f"cat {state}/.restore.json"))["repositories"] == 1


def build_release(host: Host, version: str) -> dict[str, Any]:
    host.run("rm -rf /srv/shop; mkdir -p /srv/shop/releases /etc/shop")
    host.write("/tmp/source/shop.py", "def application(environ, start_response): ...\n")
    host.run("tar --create --gzip --file=/tmp/source.tar.gz --directory=/tmp/source .")
    lock = (ROOT / "molecule/gunicorn/files/example/requirements.txt").read_text()
    order = {"format": 2, "application": "shop", "id": RELEASE, "source": "/tmp/source.tar.gz", "lock": lock}
    request = json.dumps({**order, "environment": {}, "build": []})
    return dict(json.loads(host.program(version, "build_release", "build", stdin=request)))


@pytest.mark.parametrize("version", COMMITS)
def test_release_is_installed_and_loads(host: Host, version: str) -> None:
    built = build_release(host, version)
    settings = {"application": "shop", "directory": "/srv/shop", "environment_file": "/etc/shop/environment"}
    settings |= {"migrate": [], "migrate_deadline_seconds": 60, "groups": []}
    host.write("/etc/bulkhead/release.json", json.dumps(settings))

    order = {"sha256": built["sha256"], "layers": {}}
    frame = {"layer": built["sha256"], "bytes": built["bytes"]}
    host.write("/tmp/order", f"{json.dumps(order)}\n{json.dumps(frame)}\n")
    host.run(f"cat /root/{RELEASE}.tar.zst >> /tmp/order")
    response = host.program(TODAY, "release", "receive", RELEASE, redirect="< /tmp/order")
    assert json.loads(response) == {"missing": []}

    host.run(f"cd /srv/shop/releases/{RELEASE}/app; ../venv/bin/gunicorn --check-config shop:application")
