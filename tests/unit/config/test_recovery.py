"""A lost vault is rebuilt from the hosts' /etc, and no converge replaces the backup key."""

import contextlib
import io
import json
import os
import subprocess
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import jinja2
import pytest
import yaml
from cluster_fakes import inventory as example_inventory

from bulkhead.cluster.connections import Result
from bulkhead.config import inventory, places, secrets
from bulkhead.config.receivers import Receivers
from bulkhead.errors import FailedError, HostError, RefusedError
from bulkhead.node.application.service_environment import text_of
from bulkhead.node.probes import held_secrets
from bulkhead.operations.commands.converge import backup_key
from bulkhead.projects import authority, recovery

OLD = secrets.complete({}, "production", ["SECRET_KEY"])
TEMPLATE = "{{ lookup('env', 'HOME') }}"
RECEIVERS = {
    "team": {
        "kind": "email",
        "to": ["a@example.org"],
        "sender": "a@example.org",
        "server": "mail",
        "user": "a",
    },
    "chat": {"kind": "slack"},
    "pager": {"kind": "pagerduty"},
    "pulse": {"kind": "heartbeat"},
}
RECEIVER_SECRETS = {
    "team": 'pä"ss',
    "chat": "https://chat.invalid",
    "pager": "key",
    "pulse": "https://p.invalid",
}
SETTINGS = {
    "environment_name": "production",
    "application": {"name": "shop", "secrets": ["SECRET_KEY", "TEXT", "NEVER_DEPLOYED"]},
    "applications": {"blog": {"slot": 1, "application": {"secrets": ["SECRET_KEY"]}}},
    "backup_s3": {"bucket": "backups", "region": "r", "key": "own_key", "secret": "own_secret"},
    "uploads_s3": {"bucket": "uploads", "region": "r", "key": "uploads_key_id", "secret": "uploads_secret"},
    "site_login": {"user": "team"},
    "dns_failover_secrets": {"TOKEN": "{{ vault_token }}"},
    "monitor_receivers": RECEIVERS,
}


def rendered(template: str, **variables) -> str:
    """A real template. What the test does not set is empty."""
    environment = jinja2.Environment(undefined=jinja2.ChainableUndefined, trim_blocks=True)  # noqa: S701 - no HTML
    environment.filters |= {
        "to_json": lambda value, **options: json.dumps(value, default=str, **options),
        "with_receiver_defaults": lambda value: Receivers(monitor_receivers=value).model_dump()[
            "monitor_receivers"
        ],
        **dict.fromkeys(("hash", "b64encode", "host_and_port"), lambda *_: ""),
    }
    return environment.from_string((places.FILES / template).read_text()).render(variables)


def host_files() -> dict[str, str]:
    bucket = {
        "pgbackrest_s3": SETTINGS["backup_s3"],
        "pgbackrest_s3_key": "id",
        "pgbackrest_s3_secret": "s3cret",
    }
    backups = (places.FILES / "roles/pgbackrest/templates/pgbackrest.conf.j2").read_text()
    backups = "\n".join(line for line in backups.splitlines() if "cipher-pass" in line or "-s3-key" in line)
    other_ca = secrets.authority_certificate(secrets.authority_key(), "production")
    return {
        "pgbackrest/pgbackrest.conf": jinja2.Template(backups).render(
            bucket, repository="repo1", pgbackrest_key=OLD["postgres_backup_key"]
        ),
        "patroni/config.yml": "etcd3:\n  username: patroni_2\nctl:\n  login:\n    username: patroni\n",
        "haproxy/users.cfg": rendered(
            "templates/haproxy/users.cfg.j2",
            haproxy_stats_user="operator_2",
            haproxy_stats_password="stats-s3cret",
        ),
        "haproxy/haproxy.cfg": "crt /etc/haproxy/certificates/own.pem",
        "haproxy/certificates/own.pem": f"{other_ca}\n{OLD['acme_account_key']}\n",
        "bulkhead/monitoring/prometheus-alertmanager/alertmanager.yml": rendered(
            "roles/monitor/templates/alertmanager.yml.j2",
            monitor_receivers=RECEIVERS,
            monitor_secrets=RECEIVER_SECRETS,
        ),
        "bulkhead/acme/settings.json": json.dumps({"account_key": OLD["acme_account_key"]}),
        "bulkhead/dns-failover.json": json.dumps({"secrets": {"TOKEN": "dns-s3cret"}}),
        "bulkhead/pki/node.crt": OLD["pki_ca_certificate"],
        "bulkhead/pki/ca.crt": other_ca + OLD["pki_ca_certificate"],
        "shop/settings.json": json.dumps({"secrets": {"SECRET_KEY": "outdated"}}),
        "shop/settings.deployed.json": json.dumps({"secrets": {"SECRET_KEY": "s3cret", "TEXT": TEMPLATE}}),
        "shop/environment": text_of(
            {"UPLOADS_S3_OPTIONS": json.dumps({"access_key": "u", "secret_key": "v"})}
        ),
        "blog/settings.json": json.dumps({"secrets": {"SECRET_KEY": "blog-s3cret"}}),
    }


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    """A fresh clone of a project whose vault password is lost."""
    hosts = {name: {"ansible_host": f"{name}.invalid"} for name in ("host1", "host2", "host3")}
    groups = {group: {"hosts": dict.fromkeys(hosts)} for group in ("databases", "monitors")}
    directory = tmp_path / "project/inventories/production"
    state = SimpleNamespace(file=directory / "group_vars/all/secrets.yml", down=set(), resets=[], quorum=True)
    files = {"hosts.yml": {"all": {"hosts": hosts, "children": groups}}, "group_vars/all/all.yml": SETTINGS}
    write(directory, {name: yaml.safe_dump(content) for name, content in files.items()})
    for host in hosts:
        write(tmp_path / host, host_files())

    def run(_self, host, command, *, input, **_):
        if host.name in state.down:
            raise HostError(host.name, "unreachable")
        if recovery.ETCD_RESET.name in command:
            state.resets += [json.loads(input)["passwords"]] * state.quorum
            return Result("", "etcd has no quorum", int(not state.quorum))
        monkeypatch.setattr(held_secrets, "ETC", tmp_path / host.name)
        monkeypatch.setattr("sys.argv", command.partition(recovery.HELD.name)[2].join(("probe", "")).split())
        with contextlib.redirect_stdout(io.StringIO()) as output:
            held_secrets.main({})
        return Result(output.getvalue(), "", 0)

    def one_at_a_time(_self, hosts, action, **_):
        outcomes = {}
        for host in hosts:
            try:
                outcomes[host.name] = action(host)
            except HostError as error:
                outcomes[host.name] = error
        return outcomes

    monkeypatch.setattr(recovery.Connections, "run", run)
    monkeypatch.setattr(recovery.Connections, "map_hosts", one_at_a_time)
    kept = {name: value for name, value in os.environ.items() if not name.startswith("ANSIBLE_VAULT")}
    with mock.patch.dict(os.environ, kept, clear=True, BULKHEAD_PROJECT=str(tmp_path / "project")):
        os.environ["ANSIBLE_INVENTORY"] = places.ansible_inventory("production")
        state.password = tmp_path / "project/.vault-password"
        state.password.write_text("lost")
        secrets.write(state.file, OLD, vault=True)
        state.password.unlink()
        yield state


def test_vault_is_rebuilt(cluster, capsys):
    lost = cluster.file.read_text()
    recovery.operate(yes=True)
    variables, output = inventory.load().variables, capsys.readouterr().out
    expected = {
        **{name: OLD[name] for name in ("postgres_backup_key", "acme_account_key", "pki_ca_certificate")},
        "application_secrets": {"SECRET_KEY": "s3cret", "TEXT": TEMPLATE},
        "application_secrets_blog": {"SECRET_KEY": "blog-s3cret"},
        "monitor_secrets": RECEIVER_SECRETS,
        **{"own_key": "id", "own_secret": "s3cret", "uploads_key_id": "u", "uploads_secret": "v"},
        "vault_token": "dns-s3cret",
        "login_suffix": "_3",
        "previous_passwords": {"haproxy_stats_password_2": "stats-s3cret"},
    }
    assert {name: variables.get(name) for name in expected} == expected
    assert variables["haproxy_certificates"][0]["key"] == OLD["acme_account_key"]
    assert all(variables[name] for name in (*secrets.ROTATED, "application_password_blog"))
    assert (
        inventory.load().evaluated(["host1"], ["application_secrets"])["host1"]["application_secrets"]["TEXT"]
        == TEMPLATE
    )
    assert cluster.resets == [{user: variables[f"etcd_{user}_password"] for user in ("operator", "root")}]
    assert output.partition("Not recovered:")[2].split()[:2] == [
        "application_secrets.NEVER_DEPLOYED",
        "site_password",
    ]
    assert "s3cret" not in output + cluster.file.read_text()
    assert (cluster.password.parent / ".ansible/lost-secrets-production.yml").read_text() == lost


def test_lost_password_of_one_environment_is_replaced_by_its_own(cluster):
    directory = cluster.file.parents[2]
    (directory / ".gitignore").write_text("/.vault-password\n")
    cluster.password.write_text("the project's")
    recovery.operate(yes=True)
    assert cluster.password.read_text() == "the project's"
    assert secrets.read(cluster.file)["postgres_backup_key"] == OLD["postgres_backup_key"]
    (directory / ".vault-password").unlink()
    assert not recovery._readable(cluster.file)


def test_ca_is_replaced_without_its_key(cluster):
    recovery.operate(yes=True)
    values, stages = secrets.read(cluster.file), []
    assert not secrets.complete(values, "production", [])[authority.KEY], "`bulkhead secrets` invents no key"

    def converge():
        now = secrets.read(cluster.file)
        stages.append((now[authority.KEY], now[authority.CERTIFICATE], now[authority.SECOND_CERTIFICATE]))

    with mock.patch.object(authority, "_require_reloaded"):
        authority.replace(mock.Mock(inventory=inventory.load()), converge)
    old, key, new = (
        OLD[authority.CERTIFICATE],
        values[authority.SECOND_KEY],
        values[authority.SECOND_CERTIFICATE],
    )
    assert stages == [("", old, new), (key, new, old), (key, new, "")]
    with pytest.raises(RefusedError):
        recovery.operate(yes=True)


def test_nothing_changes_in_a_dry_run_or_without_a_database_host(cluster):
    before = cluster.file.read_text()
    recovery.operate(dry_run=True)
    cluster.down = {"host1", "host2", "host3"}
    with pytest.raises(RefusedError):
        recovery.operate(yes=True)
    assert (cluster.file.read_text(), cluster.password.exists(), cluster.resets) == (before, False, [])


def test_recovery_continues_once_etcd_has_a_quorum(cluster):
    cluster.down, cluster.quorum = {"host1", "host2"}, False
    with pytest.raises(FailedError):
        recovery.operate(yes=True)
    values = secrets.read(cluster.file)
    assert values["postgres_backup_key"] == OLD["postgres_backup_key"]
    cluster.down, cluster.quorum = {"host1"}, True
    recovery.operate(yes=True)
    assert secrets.read(cluster.file) == values
    assert [passwords["root"] for passwords in cluster.resets] == [values["etcd_root_password"]]


def test_majority_wins_over_an_outdated_host(cluster, tmp_path):
    (tmp_path / "host1/shop/settings.deployed.json").unlink()
    recovery.operate(yes=True)
    assert secrets.read(cluster.file)["application_secrets"]["SECRET_KEY"] == "s3cret"


@pytest.mark.parametrize(
    ("on_host", "variables", "is_refused"),
    [
        ("a-key", {}, False),
        (None, {}, False),
        ("earlier-s3cret", {}, True),
        ("earlier-s3cret", {"postgres_old_backup_keys": ["earlier-s3cret"]}, False),
    ],
)
def test_converge_replaces_only_a_backup_key_that_the_vault_keeps(
    tmp_path, monkeypatch, on_host, variables, is_refused
):
    monkeypatch.setattr(backup_key, "FILE", file := tmp_path / "pgbackrest.conf")
    if on_host:
        file.write_text(f"[global]\nrepo1-cipher-pass={on_host}\nrepo2-cipher-pass={on_host}\n")
    monkeypatch.setattr(
        recovery.Connections,
        "run",
        lambda _self, _host, command: subprocess.run(
            ["sh", "-c", command], capture_output=True, text=True, check=True
        ),
    )
    with pytest.raises(RefusedError, match="db1") if is_refused else contextlib.nullcontext():
        backup_key.require_known(example_inventory(**variables), recovery.Connections())
