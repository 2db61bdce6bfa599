"""The application and its builds cannot use the keys, data or sockets of the other tiers on their host."""

import json
import shlex
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from bulkhead.cluster.connections import Connections
from bulkhead.config import inventory
from bulkhead.config.inventory import Host
from bulkhead.config.tiers import TIERS
from bulkhead.operations.releases.build import unit as build_unit
from tests.lab_operator import STATE, bulkhead, on, run, status, take_backup
from tests.load import Load
from tests.scenario import only_long, wait_until

HOST = "host1"  # also the builder and a backup repository
USER = "journal"
OWN_SECRETS = {
    "postgres_application_password",
    "rabbitmq_application_password",
    "valkey_application_password",
}
# Not /usr and the releases, which are large and come from packages.
PLACES = "/etc /run /var/lib /var/log /var/tmp /tmp /dev/shm /usr/local/etc -path /var/lib/apt -prune -o"
DATA = (
    "/var/lib/postgresql/17/three_hosts",
    "/var/lib/etcd/default",
    "/var/lib/rabbitmq/mnesia",
    "/var/lib/valkey",
    "/var/lib/pgbackrest",
    "/var/lib/bulkhead-build",
    f"/srv/{USER}/build",
)


def as_application(command: str, stdin: str = "") -> str:
    with Connections() as connections:
        full = f"cd / && runuser -u {USER} -- sh -c {shlex.quote(command)}"
        return connections.run(inventory.load().host(HOST), full, input=stdin).stdout.strip()


def readable_files_with(*texts: str) -> list[str]:
    search = f"find {PLACES} -type f -readable -size -20M ! -path $list -exec grep -lFf $list {{}} +"
    return as_application(f"list=$(mktemp); cat >$list; {search}; rm $list", "\n".join(texts)).split()


def test_no_private_key_or_foreign_password_is_readable() -> None:
    variables = inventory.load().host(HOST).variables
    secrets = {secret.name for tier in TIERS.values() for secret in tier.secrets if secret.kind == "password"}
    foreign = [variables[name] for name in sorted(secrets - OWN_SECRETS)]
    assert f"/etc/{USER}/environment" in readable_files_with(variables["postgres_application_password"])
    assert readable_files_with("PRIVATE KEY-----", *foreign) == []
    processes = as_application("ps -eww -o args=")
    assert not [secret for secret in foreign if secret in processes]


def test_data_of_other_tiers_is_unreadable() -> None:
    on(HOST, f"ls -d {' '.join(DATA)}")
    assert as_application(f"find {' '.join(DATA)} -maxdepth 0 -readable 2>/dev/null; true") == ""


def groups_of_processes() -> set[str]:
    return set(on(HOST, f"ps -u {USER} -o supgrp:80=").replace(",", " ").split())


def test_services_of_the_application_have_no_further_group() -> None:
    assert groups_of_processes() == {USER}


def test_only_postgres_socket_is_open_and_it_refuses_the_user() -> None:
    sockets = as_application("find /run /var/lib -type s -writable 2>/dev/null; true").split()
    system = ("/run/systemd/", "/run/dbus/", "/run/ssh-unix-local/", f"/run/{USER}/")
    assert [path for path in sockets if not path.startswith(system)] == ["/run/postgresql/.s.PGSQL.5432"]
    for role, database in (("postgres", "postgres"), ("pgbouncer", "postgres"), (USER, USER)):
        login = as_application(f"psql -w -h /run/postgresql -U {role} -c 'SELECT 1' {database} 2>&1; true")
        assert "Peer authentication failed" in login


@pytest.fixture(scope="module")
def ssh() -> Iterator[Connections]:
    with Connections() as connections:
        yield connections


@pytest.fixture(scope="module")
def builder() -> Host:
    return inventory.load().hosts("builders")[0]


def as_build(ssh: Connections, builder: Host, script: str) -> str:
    return ssh.run(builder, build_unit.command_line(builder, ["bash", "-c", script], 60)).stdout.strip()


def build_processes(ssh: Connections, builder: Host) -> list[str]:
    return ssh.run(builder, "ps -u bulkhead-build -o comm=", check=False).stdout.split()


def test_build_leaves_no_process(ssh: Connections, builder: Host) -> None:
    as_build(ssh, builder, "trap '' INT TERM HUP; setsid sleep 600 </dev/null &>/dev/null &")
    assert build_processes(ssh, builder) == []


def test_build_has_limits_and_stops_when_its_connection_closes(ssh: Connections, builder: Host) -> None:
    with ThreadPoolExecutor() as pool, Connections() as doomed:
        pool.submit(as_build, doomed, builder, "setsid sleep 600 & exec sleep 600")
        wait_until(lambda: build_processes(ssh, builder) == ["sleep"] * 2, 30, "the build's processes")
        shown = ssh.run(builder, "systemctl show 'bulkhead-build-*'").stdout
    wait_until(lambda: not build_processes(ssh, builder), 10, "the build's processes to exit")
    unit = dict(line.split("=", 1) for line in shown.splitlines())
    expected = {"NoNewPrivileges": "yes", "CPUWeight": "20", "IOWeight": "20", "TasksMax": "4096"}
    assert {name: unit[name] for name in expected} == expected
    kilobytes = int(ssh.run(builder, "grep MemTotal /proc/meminfo").stdout.split()[1])
    assert 0 < int(unit["MemoryMax"]) <= kilobytes * 1024 / 3
    assert unit["IOReadBandwidthMax"] == unit["IOWriteBandwidthMax"] == "/var/lib/bulkhead-build 100000000"


def test_build_cannot_connect_to_etcd(ssh: Connections, builder: Host) -> None:
    addresses = [
        "127.0.0.1",
        *(host.variables["node_address"] for host in inventory.load().hosts("databases")),
    ]
    etcd = [f"{address}/2379" for address in addresses]
    targets = " ".join([*etcd, "127.0.0.1/22"])
    script = f"for target in {targets}; do (: >/dev/tcp/$target) 2>/dev/null && echo $target; done"
    ssh.run(builder, "nft destroy table inet bulkhead_build")  # as after a reboot
    assert as_build(ssh, builder, script) == "127.0.0.1/22"
    assert ssh.run(builder, f"bash -c {shlex.quote(script)}").stdout.split() == targets.split()


def test_build_cannot_write_to_the_applications_directory(ssh: Connections, builder: Host) -> None:
    directory = f"/srv/{inventory.load().application['name']}"
    assert as_build(ssh, builder, f"find {directory} -maxdepth 0 ! -writable") == directory


def test_pools_queues_and_commands_have_no_etcd_password(ssh: Connections) -> None:
    environment = inventory.load()
    host, name = environment.host(HOST), environment.application["name"]
    assert ssh.run(host, f"grep -c ^ETCD_PASSWORD= /etc/{name}/environment.direct").stdout == "1\n"
    units = ssh.run(host, f"systemctl show --value -p MainPID '{name}-web@*' '{name}-queue-*'").stdout
    commands = [f"tr '\\0' '\\n' </proc/{pid}/environ" for pid in units.split() if pid != "0"]
    assert len(commands) >= 2
    for command in (*commands, "/usr/local/lib/bulkhead/release run env"):
        names = ssh.run(host, f"{command} | cut -d= -f1").stdout.split()
        assert "DATABASE_PASSWORD" in names
        assert "ETCD_PASSWORD" not in names


MARKER = "true bulkhead-marker"
COMMAND_PARAMETERS = (
    *("archive_command", "restore_command", "archive_cleanup_command", "recovery_end_command"),
    "ssl_passphrase_command",
)
FILE_PARAMETERS = (
    *("shared_preload_libraries", "session_preload_libraries", "local_preload_libraries", "archive_library"),
    *("dynamic_library_path", "jit_provider", "hba_file", "ident_file"),
)
EFFECTIVE_SETTINGS = """
import json, sys
from patroni.config import Config
config = Config("/etc/patroni/config.yml", validator=None)
assert config.set_dynamic_configuration(json.load(sys.stdin))
settings = config["postgresql"]
print(json.dumps({name: value for name, value in {**settings, **settings["parameters"]}.items()
                  if name != "parameters" and "bulkhead-marker" in str(value)}))
"""


def test_local_settings_override_commands_from_etcd(ssh: Connections) -> None:
    """Patroni's own code merges the settings. `application_name` shows that it has read the markers."""
    settings = {
        **dict.fromkeys(("pre_promote", "before_stop", "bin_dir", "config_base_name", "database"), MARKER),
        **{name: [MARKER] for name in ("create_replica_methods", "basebackup", "pg_hba", "pg_ident")},
        "callbacks": {"on_reload": MARKER},
        "bin_name": {"pg_ctl": MARKER},
        "clone": {"command": MARKER},
        "recovery_conf": {"restore_command": MARKER},
        "parameters": dict.fromkeys((*COMMAND_PARAMETERS, *FILE_PARAMETERS, "application_name"), MARKER),
    }
    command = f"python3 -c {shlex.quote(EFFECTIVE_SETTINGS)}"
    result = ssh.run(inventory.load().host(HOST), command, input=json.dumps({"postgresql": settings}))
    assert json.loads(result.stdout) == {"application_name": MARKER}


@only_long
def test_commands_from_etcd_do_not_reach_postgres(ssh: Connections) -> None:
    hosts = inventory.load().hosts("databases")
    names = [f"postgresql.parameters.{name}" for name in (*COMMAND_PARAMETERS, "bulkhead.control")]
    psql = "cd / && runuser -u postgres -- psql -XAtc"

    def edit(value: str) -> None:
        options = [f"--set={name}={value}" for name in names]
        ssh.run(hosts[0], shlex.join(["patronictl", "edit-config", "--force", "--quiet", *options]))

    def has_applied(host: Host) -> bool:
        return MARKER in ssh.run(host, f"{psql} 'SHOW bulkhead.control'", check=False).stdout

    edit(MARKER)
    try:
        wait_until(lambda: all(map(has_applied, hosts)), 60, "the new settings on all members")
        for host in hosts:
            query = f"SELECT name FROM pg_file_settings WHERE setting = '{MARKER}'"
            assert ssh.run(host, f'{psql} "{query}"').stdout.split() == ["bulkhead.control"]
    finally:
        edit("null")


@only_long
def test_both_repositories_take_backups() -> None:
    take_backup()
    assert {row["repository"] for row in status()["backups"] if row["last"]} == {"host1", "host2"}


@only_long
def test_converge_revokes_the_key_without_an_outage(load: Load) -> None:
    converge = ("ansible-playbook", "playbooks/workers.yml", "playbooks/app_servers.yml", "--limit", HOST)
    as_before = " ".join(f"{role}_certificate_group=bulkhead-pki" for role in ("release", "celery"))
    run(*converge, "--extra-vars", as_before)
    edition = STATE / "journal/edition"
    edition.write_text(f"{int(edition.read_text()) + 1}\n")
    bulkhead("deploy", "--yes", "--bake", "0")
    assert groups_of_processes() == {USER, "bulkhead-pki"}
    with load.counted("converge and rollback") as counts:
        run(*converge)
        assert readable_files_with("PRIVATE KEY-----") == []
        bulkhead("rollback", "--yes")
    assert groups_of_processes() == {USER}
    assert not counts.failed
