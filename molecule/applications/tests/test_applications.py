"""`blog` joins `shop` on three hosts. Whatever happens to one, the other loses no row and no request."""

import contextlib
import json
import re
import shlex
import shutil
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import pytest

from bulkhead.config import secrets
from bulkhead.config.inventory import load
from bulkhead.errors import FailedError, RefusedError, RolledBackError
from bulkhead.operations.skeleton.machine import STARTED
from bulkhead.projects.applications.yaml_file import YamlFile
from tests import lab_operator
from tests.alert_faults import assert_series_exist
from tests.health_checked_site import HealthCheckedSite
from tests.lab_operator import STATE, bulkhead, container, healthy_status, on, run, status, take_backup
from tests.load import Load
from tests.scenario import wait_until
from tests.sequence.site import PATIENT_SECONDS
from tests.webhook import Webhook

HOSTS = ("host1", "host2", "host3")
ENTRIES = STATE / "inventory/group_vars/all/applications.yml"
SECRETS = STATE / "inventory/group_vars/all/secrets.yml"
MONITORED = {"haproxy_stats_password": "8404/metrics", "rabbitmq_operator_password": "15671/api/whoami"}
PAIRS = [("shop", "blog"), ("blog", "shop")]
FAILOVER_SECONDS = 60  # docs/tuning.md#databases


def site(name):
    return HealthCheckedSite(load().for_application(name))


def get(name, path, method="GET"):
    client = site(name)
    response, problem = client.attempt(method, path, client.addresses[0])
    assert not problem, f"{name}{path}: {problem}"
    return response


@contextlib.contextmanager
def under_load(name, *, outage_seconds=0):
    """No row, job or upload is lost during the block, and requests fail only within the outage."""
    before = set(get(name, "/rows"))
    with site(name).checking() as client, Load(client, pause_seconds=1).running() as users:
        client.response_seconds = PATIENT_SECONDS
        users.wait_until_steady()
        with users.counted(name) as counts:
            yield
    failed = [request.sent for request in counts.failed]
    assert not failed or max(failed) - min(failed) < outage_seconds, str(counts)
    stored = get(name, "/rows")
    assert before <= set(stored)
    rows = [number for number in stored if number > 0]  # a job's row is negative, and may be repeated
    assert len(rows) == len(set(rows)), "a request was applied twice"
    assert set(rows) <= before | users.sent("rows")


def store(name):
    """Uses the application's queue, cache and uploads. Returns the key."""
    key = uuid.uuid4().hex
    get(name, f"/store/{key}", "POST")
    wait_until(lambda: get(name, f"/stored/{key}")["cached"] == name, 60, "the task has run", poll_seconds=1)
    assert get(name, get(name, f"/stored/{key}")["url"]) == name
    return key


def max_connections():
    return int(on("host1", "sudo -iu postgres psql -Atc 'SHOW max_connections'"))


def monitoring_statuses(values):
    """The HTTP statuses that an external monitor gets with the logins in these secrets."""
    curl = "curl -s -o /dev/null -w '%{http_code}' --cacert /etc/bulkhead/pki/ca.crt"
    user, address = f"operator{values.get('login_suffix', '')}", load().host("host1").node_address
    return {
        on("host1", f"{curl} --user {shlex.quote(f'{user}:{values[secret]}')} https://{address}:{place}")
        for secret, place in MONITORED.items()
    }


def edit(text, *path):
    (entries := YamlFile(ENTRIES)).set(text, "applications", "blog", *path)
    ENTRIES.write_text(entries.text)


@pytest.fixture(scope="module")
def webhook():
    healthy_status()
    return Webhook()


@pytest.fixture(scope="module", autouse=True)
def blog(webhook):
    """Adds it under load, unless the hosts are from a snapshot that has it."""
    if ENTRIES.exists():
        return
    bulkhead("app.add", "shop", "--name", "blog", "--domain", "blog.example")
    shutil.copytree(STATE / "journal", STATE / "blog", dirs_exist_ok=True)
    edit(f"source: {STATE / 'blog'}", "application", "source")
    edit('python: "3.12"', "application", "python")
    edit("pooling: transaction", "application", "pooling")
    assert "/srv/blog" in bulkhead("converge", "--dry-run")
    assert on("host1", "find /etc /srv -name '*blog*'") == ""
    with under_load("shop"):
        bulkhead("converge")
        bulkhead("deploy", "--app", "blog", "--yes")


def test_added_application_has_its_own_python_and_database():
    assert list(healthy_status()["applications"]) == ["shop", "blog"]
    assert [get(name, "/stored/none")["python"] for name in ("shop", "blog")] == [13, 12]
    assert get("blog", "/rows") == []


@pytest.mark.parametrize(("name", "other"), PAIRS)
def test_queues_cache_and_uploads_are_separate(name, other):
    seen = get(other, f"/stored/{store(name)}")
    assert (seen["cached"], seen["url"]) == (None, None)


@pytest.mark.parametrize(("name", "other"), PAIRS)
def test_users_cannot_read_the_other_applications_files(name, other):
    builders = {"shop": "bulkhead-build", "blog": "blog-build"}
    suffix = "-blog" if other == "blog" else ""
    paths = [
        f"/etc/{other}/environment",
        f"/srv/{other}/releases",
        f"/srv/{other}/build",
        f"/run/{other}/web.sock",
    ]
    paths += [f"/var/lib/bulkhead-build{suffix}", f"/var/lib/request-buffer{suffix}", "/var/lib/valkey"]
    paths += [f"/run/request-queue{suffix}/web.sock", f"/run/valkey{suffix}/valkey.sock"]
    on("host3", f"ls -d {' '.join(paths)}")
    for user in (name, builders[name]):
        readable = (
            f"for path in {' '.join(paths)}; do ! runuser -u {user} -- test -r $path || echo $path; done"
        )
        assert on("host3", readable) == ""


@pytest.mark.parametrize(("name", "other"), PAIRS)
def test_logins_are_refused_by_the_other_applications_services(name, other):
    port, bucket = ("6380", "uploads-blog") if other == "blog" else ("6379", "uploads")
    output = bulkhead("app.run", "--app", name, "python", "try_logins.py", other, port, bucket)
    assert json.loads(output.splitlines()[-1]) == ["database", "broker", "cache", "uploads"]


def test_each_has_limits_for_memory_and_connections():
    for own in load().per_application:
        name, megabytes = own.application_name, own.application["pools"]["web"]["memory_megabytes"]
        own_slice = f"system-applications-{name}.slice"
        assert own_slice in on("host1", f"systemctl show --value -p ControlGroup '{name}-web@*'")
        pool, application, ceiling = (
            int(on("host1", f"systemctl show --value -p MemoryMax '{unit}'")) // 2**20
            for unit in (f"{name}-web@*", own_slice, "system-applications.slice")
        )
        assert megabytes <= pool < application < ceiling
    query = "SELECT rolconnlimit FROM pg_roles WHERE rolname IN ('shop', 'blog')"
    shop, blog = map(int, on("host1", f'sudo -iu postgres psql -Atc "{query}"').split())
    assert 0 < min(shop, blog) < shop + blog < max_connections()


def test_metrics_and_logs_name_the_application():
    metrics = on("host1", "cat /var/lib/prometheus/node-exporter/bulkhead-metrics-blog.prom")
    assert 'bulkhead_pool_min_healthy{pool="blog.web",application="blog"} 1' in metrics
    assert not [line for line in metrics.splitlines() if "collector_up{" in line and line.endswith(" 0")]
    assert_series_exist("applications")
    logs = bulkhead("logs", "--app", "blog", "--lines", "1000")
    assert "blog-web" in logs
    assert "shop-web" not in logs


def test_maintenance_mode_closes_one_site():
    with under_load("shop"):
        bulkhead("maintenance.on", "--app", "blog", "--yes")
        client = site("blog")
        assert client.attempt("GET", "/", "")[1].startswith("503")
        assert "bulkhead maintenance.off --app blog" in [finding["hint"] for finding in status()["findings"]]
        bulkhead("maintenance.off", "--app", "blog", "--yes")


def test_drain_ends_the_steering_of_its_application():
    marks = "/usr/local/lib/bulkhead/haproxy-marks"
    read = (
        "cd /usr/local/lib/bulkhead/installed && python3 -Bc "
        "'from bulkhead.node.load_balancers.haproxy_socket import *; "
        'print(send_command(ADMIN_SOCKET, "get var proc.preferred_until.blog"))\''
    )
    assert "<0>" not in on("host1", f"{marks}-blog prefer host2 600 && {read}")
    assert "<0>" in on("host1", f"{marks} drain host2 && {read} && {marks} ready host2")


def test_new_application_and_its_maintenance_notified_nobody(webhook):
    firing = [alert.labels for alert in webhook.alerts() if alert.status == "firing"]
    # Every host of the lab reports this machine's disk.
    assert [labels for labels in firing if labels["alertname"] not in ("DiskSpaceLow", "DiskFillingUp")] == []


def test_bad_release_of_one_is_rolled_back():
    views = STATE / "blog/entries/views.py"
    views.write_text(views.read_text().replace("Row.objects.create(number=number)", "raise RuntimeError"))
    try:
        with under_load("shop"), under_load("blog", outage_seconds=300):
            bulkhead("deploy", "--app", "blog", "--yes", exit_code=RolledBackError.exit_code)
    finally:
        shutil.copy(STATE / "journal/entries/views.py", views)
    assert json.loads(bulkhead("ledger", "--json"))[-1]["result"] == "rolled back"


def test_saturating_one_fails_no_request_of_the_other():
    client = site("blog")
    with under_load("shop"), ThreadPoolExecutor(100) as pool:
        problems = [
            problem for _, problem in pool.map(lambda _: client.attempt("GET", "/slow", ""), range(200))
        ]
    assert any(problem.startswith("503") for problem in problems)


@pytest.fixture(scope="module")
def backup():
    take_backup()


@pytest.mark.step(name="data")
@pytest.mark.usefixtures("backup")
def test_killed_restore_changes_no_data():
    target = f"{datetime.now(UTC):%F %T.%f} UTC"
    get("blog", "/rows/4", "POST")
    with under_load("shop"):
        lab_operator.killed(
            *("db.restore", "--app", "blog", "--to", target, "--yes"),
            when=lambda: "into a new database" in lab_operator.LOG.read_text(),
            poll_seconds=0.02,  # the load can take less than a second
        )
    assert 4 in get("blog", "/rows")
    hints = "\n".join(finding["hint"] for finding in status()["findings"])
    assert "db.restore --app blog --to" in hints
    host = re.findall(r"a temporary copy on (\w+)", lab_operator.LOG.read_text())[-1]
    bulkhead("db.restore", "--into", host, "--remove", "--yes")


@pytest.mark.step(name="data")
@pytest.mark.usefixtures("backup")
def test_restoring_one_leaves_the_other_serving():
    get("blog", "/rows/1", "POST")
    rows, target = get("blog", "/rows"), datetime.now(UTC)
    get("blog", "/rows/2", "POST")
    keys = {name: store(name) for name in ("shop", "blog")}
    restore = ("db.restore", "--to", f"{target:%F %T.%f} UTC")
    with under_load("shop"):
        bulkhead(*restore, "--app", "blog", "--yes")
        assert "every application: shop, blog" in bulkhead(*restore, "--all-apps", "--dry-run")
    assert sorted(get("blog", "/rows")) == sorted(rows)
    assert [get(name, f"/stored/{key}")["cached"] for name, key in keys.items()] == ["shop", None]
    store("blog")  # its workers run again


@pytest.mark.step(name="data")
def test_staging_gets_a_copy_of_the_data():
    rows, stranger = set(get("shop", "/rows")), site("blog")
    del stranger._headers["Authorization"]
    assert stranger.attempt("GET", "/rows", stranger.addresses[0])[1].startswith("401")
    with under_load("shop"):
        bulkhead("db.copy", "--app", "blog", "--from", "shop", "--yes")
    assert rows <= set(get("blog", "/rows"))
    bulkhead("drain", "host1", "--yes")
    bulkhead("undrain", "host1", "--yes")
    assert on("host1", "cd /var/lib/bulkhead; ls drained*") == "drained-blog"
    store("shop")
    for host in HOSTS:
        bulkhead("undrain", host, "--app", "blog", "--yes")


@pytest.mark.step(name="data")
def test_both_survive_the_primary_host_and_it_catches_up():
    victim = status()["database"]["leader"]
    if victim == "host3":  # the only builder
        bulkhead("db.switchover", "--yes")
        victim = status()["database"]["leader"]
    with (
        under_load("shop", outage_seconds=FAILOVER_SECONDS),
        under_load("blog", outage_seconds=FAILOVER_SECONDS),
    ):
        run("podman", "kill", container(victim))
        wait_until(
            lambda: status()["database"]["leader"] not in (victim, None), 120, "failover", poll_seconds=3
        )
        (STATE / "blog/edition").write_text("1\n")
        bulkhead("deploy", "--app", "blog", "--bake", "0", "--skip", victim, "--yes")
    target = datetime.now(UTC)
    get("blog", "/rows/3", "POST")
    with under_load("shop"):
        bulkhead("db.restore", "--app", "blog", "--to", f"{target:%F %T.%f} UTC", "--yes")
    assert 3 not in get("blog", "/rows")
    lab_operator.create_machines()
    healthy_status()
    assert on(victim, "cat /srv/shop/current/app/edition /srv/blog/current/app/edition").split() == ["0", "1"]


@pytest.mark.step(name="rotation")
def test_renewed_certificate_restarts_no_worker():
    """Only shop's names are in the host's certificate. They are also in its settings, so this checks blog."""
    worker = "systemctl show --value --property=InvocationID 'blog-queue-default@*'"
    assert (before := on("host1", worker).strip())
    ENTRIES.with_name("names.yml").write_text("public_names: [shop.example, news.example]\n")
    bulkhead("converge", "workers")
    assert "DNS:news.example" in on("host1", "openssl x509 -noout -text -in /etc/bulkhead/pki/node.crt")
    assert on("host1", worker).strip() == before


@pytest.mark.step(name="rotation")
def test_rotation_loses_no_request_and_waits_for_a_command_with_the_old_login():
    def logins():
        query = "SELECT rolname FROM pg_roles WHERE rolcanlogin AND rolname ~ '^(shop|blog)'"
        return set(on("host1", f'sudo -iu postgres psql -Atc "{query}"').split())

    signed_url = get("shop", f"/stored/{store('shop')}")["url"]
    on("host2", "systemd-run --unit=long-command /usr/local/lib/bulkhead/release run sleep 3600")
    old, started = secrets.read(SECRETS), time.time()
    with under_load("shop"), under_load("blog"):
        output = bulkhead("secrets", "--rotate")  # changes only the file
        healthy_status()  # operations still log in before the converge
        output += bulkhead("converge", exit_code=FailedError.exit_code)
        assert "long-command.service" in output
        assert {"shop", "shop_2"} <= logins()
        on("host2", "systemctl stop long-command")
        output += bulkhead("converge")
    assert logins() == {"blog_2", "shop_2"}
    assert site("shop").attempt("GET", signed_url, "")[1].startswith("403")
    store("blog")

    new = secrets.read(SECRETS)
    assert [name for name in secrets.ROTATED if new[name] == old[name]] == []
    for host in HOSTS:
        output += on(host, f"ps -eo args && journalctl --since=@{started:.0f} --output=cat")
    assert [name for name in secrets.ROTATED if new[name] in output] == []
    on("host2", "rabbitmqctl --node rabbit@host1 ping")  # a new connection, with the new cookie

    assert monitoring_statuses(old) == monitoring_statuses(new) == {"200"}
    bulkhead("secrets", "--revoke")
    bulkhead("converge")
    assert (monitoring_statuses(old), monitoring_statuses(new)) == ({"401"}, {"200"})


@pytest.mark.step(name="rotation")
def test_second_converge_changes_nothing():
    assert re.search(r"Nothing to do|\b0 changed", bulkhead("converge"))


@pytest.mark.step(name="upkeep")
def test_rebooting_the_primary_host_loses_no_request():
    primary = healthy_status()["database"]["leader"]
    boot = on(primary, STARTED)
    with under_load("shop"), under_load("blog"):
        bulkhead("patch", primary, "--reboot", "--yes")
    healthy_status()
    assert on(primary, STARTED) != boot


@pytest.mark.step(name="data")
def test_recover_brings_both_back():
    keys = {name: store(name) for name in ("shop", "blog")}
    rows = {name: sorted(get(name, "/rows")) for name in keys}
    # Too long for a file system. The storage would shorten it, but older buckets have such keys.
    storage = "from django.core.files.storage import default_storage as storage"
    long_name = f"{storage}; file = storage.bucket.Object({'報' * 86!a})"
    bulkhead("app.run", "--app", "shop", "python", "-c", f"{long_name}; file.put(Body=b'long')")
    take_backup()
    bulkhead("volumes.backup", "--yes")
    lab_operator.destroy("host2", "host3")
    # Of host1, which has the backups, only those remain.
    on("host1", "systemctl stop 'bulkhead-catch-up*' 'shop-*' 'blog-*'")
    on("host1", "systemctl stop garage-proxy garage patroni etcd rabbitmq-server")
    on("host1", "cd /var/lib; rm -rf garage/* postgresql/*/* etcd/* rabbitmq/mnesia/* /srv/shop /srv/blog")
    on("host1", "rm /var/lib/rabbitmq/formed")
    on("host1", "rm /etc/systemd/system/*.wants/shop-* /etc/systemd/system/*.wants/blog-*")
    lab_operator.create_machines()
    bulkhead("recover", "--yes")
    bulkhead("app.run", "--app", "shop", "python", "-c", f"{long_name}; assert file.content_length == 4")
    for name, key in keys.items():
        assert sorted(get(name, "/rows")) == rows[name]
        assert get(name, get(name, f"/stored/{key}")["url"]) == name


@pytest.mark.step(name="upkeep")
def test_removal_keeps_the_data_until_it_is_deleted():
    count, connections = len(get("blog", "/rows")), max_connections()
    bulkhead("app.delete", "blog", "--yes", exit_code=RefusedError.exit_code)
    with under_load("shop"):
        bulkhead("app.remove", "blog", "--yes")
        assert max_connections() == connections
        for host in HOSTS:
            assert on(host, "systemctl list-units --no-legend --type=service,socket,timer '*blog*'") == ""
        assert on("host1", "sudo -iu postgres psql -Atc 'SELECT count(id) FROM entries_row' blog") == str(
            count
        )
        bulkhead("app.delete", "blog", "--yes")
    assert "blog" not in on("host1", "sudo -iu postgres psql -l; rabbitmqctl list_vhosts; cat /etc/passwd")
    assert on("host3", "find /etc /srv /usr/local/lib/bulkhead /var/lib -maxdepth 3 -name '*blog*'") == ""
    assert "applications" not in healthy_status()
    store("shop")
