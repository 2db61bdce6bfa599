"""The promises of docs/previews.md. The first tests share their previews, under production's traffic."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from branches import DOMAIN, HOST, cluster, committing, expire, fetch, git, leftovers, previews, request

from bulkhead.errors import FailedError, ForbiddenError, RefusedError
from tests.browser import Browser
from tests.lab_operator import (
    RECOVERY_SECONDS,
    STATE,
    bulkhead,
    container,
    healthy_status,
    killed,
    on,
    run,
    status,
    take_backup,
)
from tests.load import Load
from tests.ordinary import changes
from tests.restricted_operator import Operator
from tests.scenario import wait_until
from tests.sequence.site import Site

HOSTS = ("host1", "host2", "host3")
CUSTOMER, UNSCRUBBABLE = 4242, 666  # numbers of rows (conftest.py)
TENDED_SECONDS = 90  # the timer runs every minute
# What a careless branch could do, and a login for reviewers.
PROBES = """

def probe(_request):
    import socket
    from django.contrib.auth.models import User
    from django.core.mail import send_mail

    def reaches(address, port):
        with socket.socket() as client:
            client.settimeout(2)
            return not client.connect_ex((address, port))

    if not User.objects.exists():
        User.objects.create_user("ann", password="review")
    return JsonResponse({
        "mail": send_mail("Hello", "", "shop@journal.example", ["customer@journal.example"]),
        "environment": dict(os.environ),
        "reads_secrets": os.access("/etc/journal/environment", os.R_OK),
        "reads_data_files": os.access("/srv/_preview/database", os.R_OK),
        "reached": [target for target in [("127.0.0.1", 5432), ("198.18.60.12", 443)] if reaches(*target)],
    })


def fill_disk(_request):
    with open("/var/tmp/filler", "wb") as file:
        try:
            os.posix_fallocate(file.fileno(), 0, 2**30)
        except OSError as error:
            return JsonResponse({"error": error.strerror})
        finally:
            os.unlink(file.name)
    return JsonResponse({})


def fill_memory(_request):
    return JsonResponse({"bytes": len(b"x" * 2**30)})
"""
COLUMNS = """

def columns(_request):
    from django.db import connection

    with connection.cursor() as cursor:
        cursor.execute("SELECT attname FROM pg_attribute WHERE attrelid = 'entries_row'::regclass")
        return JsonResponse([name for name, in cursor], safe=False)
"""


@pytest.fixture(scope="module")
def site() -> Site:
    return Site(cluster())


def up(branch: str, *options: str, exit_code: int = 0) -> str:
    output = bulkhead("preview.up", branch, *options, exit_code=exit_code)
    print(output)
    return output


def add_views(source: str, *names: str) -> None:
    with (changes.APP / "views.py").open("a") as views:
        views.write(source)
    with (STATE / "journal/journal/urls.py").open("a") as urls:
        urls.write(f"urlpatterns += [path(name, getattr(views, name)) for name in {names}]\n")


def production(site: Site, method: str, path: str) -> object:
    return site.request(method, path, site.addresses[0])


def services() -> list[str]:
    """Changes if one of production's services restarts."""
    units = (
        "'journal-*' 'request-*' haproxy.service patroni.service 'rabbitmq-server*' 'garage*' etcd.service"
    )
    return [on(host, f"systemctl show --property=Id,InvocationID {units} | sort") for host in HOSTS]


@pytest.fixture(scope="class")
def undisturbed(site: Site) -> Iterator[None]:
    before = services()
    with Load(site).running() as load, load.counted("production, beside previews") as counts:
        yield
    assert not counts.failed
    assert services() == before


@pytest.mark.usefixtures("undisturbed")
class TestBesideProduction:
    def test_copy_is_scrubbed_by_productions_release(self, site: Site) -> None:
        assert production(site, "POST", f"/rows/{CUSTOMER}")
        assert production(site, "POST", "/files/1")
        live = changes.edition()
        with committing("feature/Ranks", start_over=True):
            changes.add_field("models.IntegerField(default=7)")
            (STATE / "journal/scrub.py").write_text("")
            edition = changes.commit()

        output = up("feature/Ranks")

        assert output.splitlines()[-1] == f"https://feature-ranks.{DOMAIN}/"
        assert fetch("feature-ranks")["edition"] == edition
        rows = fetch("feature-ranks", "/rows")
        assert (CUSTOMER in rows, live in rows, 7 in rows) == (False, True, False)
        assert fetch("feature-ranks", "/files/1") == {"intact": True}
        assert CUSTOMER in production(site, "GET", "/rows")

    def test_rehearsal_reports_times_locks_and_the_pause(self) -> None:
        report = previews()["feature/Ranks"]["rehearsal"]
        assert [row["locks"] for row in report["migrations"]] == [{"entries_row": "reads and writes"}]
        assert not report["pauses"]
        fetch("feature-ranks", "/rows/11", "POST")
        with committing("feature/Ranks"):
            changes.migration('RunSQL("CREATE INDEX by_number ON entries_row (number)")')
            last = max(changes.APP.glob("migrations/0*.py"))
            last.write_text(last.read_text() + "    atomic = False\n")
        up("feature/Ranks")
        assert previews()["feature/Ranks"]["rehearsal"]["migrations"][1]["locks"] == {"entries_row": "writes"}
        with committing("feature/Ranks"):
            changes.rename_number()

        up("feature/Ranks")

        report = previews()["feature/Ranks"]["rehearsal"]
        assert len(report["migrations"]) == 3
        assert all(0 <= row["seconds"] < 60 for row in report["migrations"])
        assert report["pauses"]
        assert 11 in fetch("feature-ranks", "/rows")

    def test_rewritten_migration_starts_over_from_a_new_copy(self) -> None:
        with committing("feature/Ranks", start_over=True):
            changes.add_field("models.TextField(null=True)")
        up("feature/Ranks")
        report = previews()["feature/Ranks"]["rehearsal"]
        assert (len(report["migrations"]), report["pauses"]) == (1, [])
        assert not {11, CUSTOMER} & set(fetch("feature-ranks", "/rows"))

    def test_broken_update_returns_to_the_previous_release(self) -> None:
        before = previews()["feature/Ranks"]["release"]
        with committing("feature/Ranks"):
            changes.edit("views.py", "    photos = cache", "    raise KeyError('oops')\n    photos = cache")
        assert "oops" in up("feature/Ranks", exit_code=FailedError.exit_code)
        assert request("feature-ranks").status == 200
        assert previews()["feature/Ranks"]["release"] == before

    def test_previewer_needs_no_vault_and_can_do_nothing_else(self, previewer: Operator) -> None:
        source = str(previewer.home / "journal")
        print(previewer.bulkhead("preview.up", "pr-2", "--source", source, "--empty"))
        assert fetch("pr-2", "/rows") == [7]
        edition, _ = previewer.new_edition()
        print(previewer.bulkhead("preview.up", "pr-2", "--source", source))
        assert (fetch("pr-2")["edition"], fetch("pr-2", "/rows")) == (edition, [7])
        for command in ("node", "journal", "release list", "etcd", "preview clear", "preview step 1 prune"):
            assert previewer.ssh(HOST, command).returncode == 76, command
        previewer.bulkhead("deploy", "--yes", exit_code=ForbiddenError.exit_code)

    def test_preview_reaches_nothing_of_production(self, site: Site) -> None:
        with committing("probe", start_over=True):
            add_views(PROBES, "probe", "fill_disk", "fill_memory")
        up("probe", "--empty")

        seen = fetch("probe", "/probe")

        assert (seen["reads_secrets"], seen["reads_data_files"], seen["reached"]) == (False, False, [])
        assert "customer@journal.example" in on(HOST, "journalctl --unit 'bulkhead-preview-slot-web-*' -n 50")
        variables = cluster().variables
        secrets = [value for name, value in variables.items() if name.endswith("_password")]
        for secret in (*secrets, *variables["application_secrets"].values()):
            assert str(secret) not in str(seen["environment"])
        fetch("probe", "/jobs/5", "POST")
        assert fetch("probe", "/rows") == [7, -5]
        assert -5 not in production(site, "GET", "/rows")

    def test_disk_and_memory_have_hard_limits(self) -> None:
        assert fetch("probe", "/fill_disk") == {"error": "No space left on device"}
        assert request("probe", "/fill_memory").status >= 500
        wait_until(lambda: request("probe").status == 200, 60, "it serves again")
        assert request("pr-2").status == 200

    def test_login_and_names_without_a_preview(self) -> None:
        assert request("probe", logs_in=False).status == 401
        assert request("probe", "/static/admin/css/base.css", logs_in=False).status == 401
        assert request("probe", "/static/admin/css/base.css").status == 200
        assert {request("nobody", logs_in=logs_in).status for logs_in in (False, True)} == {404}

    def test_reviewer_logs_in_and_uploads_a_file(self, site: Site, tmp_path: Path) -> None:
        name, photo = f"probe.{DOMAIN}", tmp_path / "photo.png"
        browser = Browser(tmp_path, {name: cluster().public_addresses[2]})
        try:
            browser.open(f"https://preview:{cluster().variables['previews_password']}@{name}/")
            browser.wait_for("title", "Journal")
            browser.open(f"https://{name}/photos")
            browser.wait_for("#id_password")
            browser.screenshot(photo)
            browser.evaluate(
                "id_username.value = 'ann'; id_password.value = 'review'; document.forms[0].submit()"
            )
            browser.choose_file("#id_image", photo)
            browser.evaluate("document.forms[0].submit()")
            wait_until(lambda: browser.evaluate("document.images[0]?.naturalWidth"), 30, "the photo is shown")
        finally:
            browser.close()
        assert (fetch("probe")["photos"], production(site, "GET", "/")["photos"]) == (1, 0)

    def test_fourth_preview_is_refused(self) -> None:
        up("main", exit_code=RefusedError.exit_code)
        print(bulkhead("previews"))

    def test_converge_leaves_previews_alone_and_status_ignores_them(self) -> None:
        units = "systemctl show --property=InvocationID 'bulkhead-preview-slot-*' | sort"
        before = on(HOST, units)
        output = run("ansible-playbook", "playbooks/app_servers.yml")
        assert output.count("changed=0") == len(HOSTS)
        assert on(HOST, units) == before
        healthy_status()

    def test_previews_expire_with_all_their_data(self, previewer: Operator) -> None:
        previewer.bulkhead("preview.down", "pr-2")
        for branch in previews():
            expire(branch)
        wait_until(lambda: not previews(), TENDED_SECONDS, "they have expired", poll_seconds=3)
        assert not leftovers()
        assert request("probe").status == 404
        previewer.bulkhead("preview.down", "pr-2")


def test_failed_scrub_deletes_the_copy_and_shows_no_data(site: Site) -> None:
    production(site, "POST", f"/rows/{UNSCRUBBABLE}")
    try:
        assert "customer 666" not in up("main", exit_code=FailedError.exit_code)
    finally:
        bulkhead("app.run", "python", "manage.py", "shell", "-c", "Row.objects.filter(number=666).delete()")
    assert not leftovers()
    assert "customer 666" in on(HOST, "journalctl -t bulkhead-previews -n 20")


def test_copy_lacks_the_columns_that_production_keeps_for_a_rollback() -> None:
    """No model has them, so the scrub could not reach their data."""

    def deploy() -> None:
        changes.commit()
        git("add", "--all")
        git("commit", "--message=Change the model")
        bulkhead("deploy", "--yes", "--bake", "0")

    field = changes.add_field("models.TextField(null=True)")
    deploy()
    changes.remove_field(field)
    deploy()
    assert field in str(status()["pending_cleanup"])
    with committing("columns", start_over=True):
        add_views(COLUMNS, "columns")

    up("columns")

    columns = fetch("columns", "/columns")
    assert ("number" in columns, field in columns) == (True, False)
    assert field in str(status()["pending_cleanup"])
    bulkhead("preview.down", "columns")


def test_cookie_domain_that_covers_previews_is_refused() -> None:
    with committing("cookies", start_over=True), (STATE / "journal/journal/settings.py").open("a") as file:
        file.write(f'SESSION_COOKIE_DOMAIN = ".{DOMAIN}"\n')
    output = bulkhead("deploy", "--yes", "--ref", "cookies", exit_code=RefusedError.exit_code)
    assert "preview_cookies" in output
    git("branch", "--delete", "--force", "cookies")


def test_killed_commands_leave_nothing() -> None:
    def is_copying() -> bool:
        return "database" in on(HOST, "systemctl list-units --no-legend 'bulkhead-preview-slot-*'")

    killed("preview.up", "main", when=is_copying, poll_seconds=0.2)
    on(HOST, "pkill --signal KILL --full '/bulkhead/preview [u]p'")  # as the kernel would
    wait_until(lambda: previews()["main"]["state"] == "interrupted", 60, "its lock is free")
    assert request("main").status == 404
    expire("main")
    wait_until(lambda: not previews(), TENDED_SECONDS, "it has expired", poll_seconds=3)
    assert not leftovers()


def test_preview_outlives_its_hosts_death_and_a_restore(site: Site) -> None:
    take_backup()
    up("main")
    fetch("main", "/rows/12", "POST")
    run("podman", "kill", container(HOST))
    try:
        wait_until(lambda: site.request("POST", "/rows/0", site.addresses[1]), RECOVERY_SECONDS, "a failover")
        assert request("main").status == 503
        assert "previews.host" in up("main", exit_code=FailedError.exit_code)
        assert "preview" not in str(status()["findings"])
    finally:
        run("podman", "start", container(HOST))
    healthy_status()
    wait_until(lambda: request("main").status == 200, TENDED_SECONDS, "it serves again", poll_seconds=3)
    bulkhead("db.restore", "--to", time.strftime("%F %T UTC", time.gmtime(time.time() - 5)), "--yes")
    assert 12 in fetch("main", "/rows")
    up("main", "--fresh")
    assert 12 not in fetch("main", "/rows")


def test_withdrawn_consent_deletes_only_the_copies() -> None:
    git("branch", "empty")
    up("empty", "--empty")
    assert set(previews()) == {"main", "empty"}
    file = STATE / "inventory/group_vars/all/previews.yml"
    variables = yaml.safe_load(file.read_text())
    del variables["previews"]["production_data"]
    file.write_text(yaml.safe_dump(variables))

    bulkhead("converge", "app_servers", "--yes")

    wait_until(lambda: set(previews()) == {"empty"}, TENDED_SECONDS, "the copy is gone", poll_seconds=3)
    assert (request("main").status, request("empty").status) == (404, 200)


def test_converge_without_previews_removes_them() -> None:
    for name in ("previews.yml", "operators.yml"):
        (STATE / "inventory/group_vars/all" / name).unlink()
    bulkhead("converge", "--yes")
    assert not leftovers()
    assert not on(HOST, "ls -d /var/lib/bulkhead-previews /etc/bulkhead/previews* 2>/dev/null; true")
    healthy_status()
