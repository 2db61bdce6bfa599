"""Several applications: the overlay, `--app`, status, the ledger, and what hosts reserve."""

import json
import re
import shlex
from dataclasses import replace
from unittest.mock import Mock

import pytest
import yaml
from cluster_fakes import facts, gone, inventory
from invoke.context import Context
from invoke.exceptions import Exit

from bulkhead.cli import namespace
from bulkhead.cli.arguments import normalized
from bulkhead.cluster import history
from bulkhead.cluster.connections import map_hosts
from bulkhead.config import applications, secrets
from bulkhead.config.inventory import store_of
from bulkhead.config.places import FILES
from bulkhead.errors import SettingsError, UnreachableError
from bulkhead.node import instance
from bulkhead.node.application import applications as on_host
from bulkhead.node.errors import Refusal
from bulkhead.operations.commands.logs.query import Options, query_of
from bulkhead.operations.commands.restore.application import is_selected
from bulkhead.operations.commands.restore.fill import load_source
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.app_servers.pools import all_pools
from bulkhead.operations.tiers.catalog import services_of
from bulkhead.preflight.applications import name_problem
from bulkhead.projects.applications.yaml_file import YamlFile
from bulkhead.status.facts import gather
from bulkhead.status.host_facts import Release
from bulkhead.status.outside import AddressCheck
from bulkhead.status.view import view
from bulkhead.terminal import screen

# Their options are checked before the inventory is read.
OF_ONE_APPLICATION = (
    *("deploy", "rollback", "releases", "settings", "secrets.set", "settings.import", "uploads.import"),
    *("app.check", "app.restart", "app.run", "db.cleanup"),
    *("db.copy", "db.dump", "db.import", "db.load", "db.shell", "maintenance.off", "maintenance.on"),
    *("queues", "dead-letters", "dead-letters.discard", "dead-letters.retry", "workers.restart"),
)
UNSELECTED = ("db.import", "dead-letters", "secrets.set", "settings.import")
DESCRIPTION = {"source": ".", "wsgi": "site.wsgi:application"}
BLOG = {
    "slot": 2,
    "public_names": ["blog.example"],
    "application": DESCRIPTION,
    "database_copy_from": ["shop"],
}


def cluster(blog=BLOG, **variables):
    return inventory(
        application={"name": "shop", **DESCRIPTION},
        applications={"blog": blog},
        node_memory_megabytes=4352,
        **variables,
    )


def test_ansible_overlays_the_same_variables():
    tasks = yaml.safe_load((FILES / "playbooks/tasks/application.yml").read_text())
    (block,) = (task for task in tasks if "block" in task)
    assert block["vars"] == {name: f"{{{{ '{name}' | in_scope }}}}" for name in applications.OVERLAY}


def test_additional_application_inherits_no_secret():
    private = {name: {"KEY": "of shop"} for name in ("application_secrets", "builder_secrets", "uploads_s3")}
    whole = cluster(postgres_application_password="of shop", application_password_blog="seed", **private)
    blog = whole.for_application("blog")
    assert "of shop" not in str(blog.variables)
    assert blog.variables["postgres_application_password"] != blog.variables["valkey_application_password"]
    assert store_of(blog) != store_of(whole)


def test_rotation_replaces_its_password_and_keeps_its_secrets():
    before = secrets.complete({}, "test", ["KEY"], "-blog")
    after = secrets.rotated(before)
    assert after["application_password_blog"] != before["application_password_blog"]
    assert after["application_secrets_blog"] == before["application_secrets_blog"] != {}


@pytest.mark.parametrize(
    ("blog", "limits"),
    [
        (BLOG, [2048, 1664]),
        (BLOG | {"application": DESCRIPTION | {"pools": {"web": {"memory_megabytes": 512}}}}, [2048, 512]),
        (BLOG | {"removed": True}, [2048]),
    ],
)
def test_additional_application_gets_the_memory_that_the_first_does_not_need(blog, limits):
    assert [
        own.application["pools"]["web"]["memory_megabytes"] for own in cluster(blog).per_application
    ] == limits


@pytest.mark.parametrize("command", OF_ONE_APPLICATION)
def test_command_never_guesses(command, monkeypatch):
    monkeypatch.setattr("bulkhead.config.inventory._read", cluster)
    monkeypatch.setattr("bulkhead.projects.variables.run._content", lambda _: b"A=1")
    task = namespace[command]
    options = {"all": True} if command.startswith("dead-letters.") else {}
    with pytest.raises(Exit, match="shop, blog"):
        task(Context(), *["operand" for _ in task.positional], **options)


def test_hints_for_one_application_are_not_plain_text():
    """They would lack --app. Exempt: code that has no inventory, or that works on the whole cluster."""
    exempt = r"(node|cli|config|projects/(inspection|new))/|.*/(restore/run|hosts/run|brokers/service)\.py"
    commands = "|".join(re.escape(name) for name in OF_ONE_APPLICATION if name not in UNSELECTED)
    for file in (FILES / "bulkhead").rglob("*.py"):
        if not re.match(exempt, str(file.relative_to(FILES / "bulkhead"))):
            code = re.sub(r'(?s)""".*?"""|  # [^\n]*', "", file.read_text())
            assert not re.findall(rf"bulkhead ({commands})(?![.-]?\w)", code), file


def test_hint_of_a_host_program_names_an_additional_application(monkeypatch):
    assert instance.command_line("deploy") == "bulkhead deploy"
    blog = cluster().for_application("blog")
    monkeypatch.setattr(instance, "SUFFIX", blog.suffix)
    assert instance.command_line("deploy") == blog.command_line.of("deploy")


def test_operation_is_repeated_for_its_application():
    blog = cluster().for_application("blog")
    assert Operation(blog, "deploy --resume").command == "bulkhead deploy --app blog --resume"
    assert Operation(cluster(), "drain one").command == "bulkhead drain one"
    assert blog.command_line.of("--environment test db.copy").endswith("test db.copy --app blog")


def test_confirmation_names_the_selected_application(monkeypatch):
    questions = []
    monkeypatch.setattr(screen, "confirm", lambda question, **_: questions.append(question))
    for selected in (cluster().for_application("blog"), cluster()):
        Operation(selected, "drain").confirm("Drain?")
    assert questions == ["Application blog: Drain?", "Drain?"]


def test_restore_needs_an_application_or_all():
    with pytest.raises(SettingsError, match="--all-apps"):
        is_selected(cluster(), "12:00", all_apps=False)
    assert is_selected(cluster().for_application("shop"), "12:00", all_apps=False)
    assert not is_selected(cluster(), "12:00", all_apps=True)


def test_data_is_copied_only_in_the_allowed_direction():
    assert load_source(cluster().for_application("blog"), "shop").application_name == "shop"
    with pytest.raises(SettingsError, match="database_copy_from"):
        load_source(cluster().for_application("shop"), "blog")


def test_app_option_may_precede_the_command():
    assert normalized(["--app", "blog", "deploy", "-y"]) == ["deploy", "--app=blog", "-y"]


def test_deploy_of_another_application_does_not_close_an_interrupted_one():
    began = {"operation": "deploy", "event": "began", "by": "me", "at": "now"}
    interrupted = [began | {"application": "blog", "suffix": "-blog"}]
    operations = [interrupted, [began, began | {"event": "ended", "result": "done"}]]
    assert not history.last_rollout(history.of_application(operations, "")).open
    left = history.last_rollout(history.of_application(operations, "-blog"))
    assert left.open
    assert left.again().startswith("bulkhead rollback --app blog")


def test_status_reports_hosts_once_and_pools_by_application():
    shared = facts(db3=gone("db3"))  # the load balancers have no pool of blog
    report = view(cluster(), replace(shared, additional={"blog": shared}))
    findings = [(finding.code, finding.subject) for finding in report.findings]
    assert findings.count(("host_unreachable", "db3")) == 1
    assert [subject for code, subject in findings if code == "pool_down"] == ["blog.web"]
    assert list(report.data()["applications"]) == ["shop", "blog"]
    assert "applications" not in view(inventory(), shared).data()


def test_application_is_no_problem_until_its_first_deploy():
    deployed = facts()
    empty = replace(
        deployed,
        nodes={
            name: replace(node, release=node.release and Release(None, None, {}))
            for name, node in deployed.nodes.items()
        },
        responses=dict.fromkeys(deployed.responses, AddressCheck(503, 1)),
    )
    report = view(cluster(), replace(deployed, additional={"blog": empty}))
    assert not [finding for finding in report.applications["blog"].findings if finding.outage]
    hints = {notice.code: notice.hint for notice in report.notices}
    assert hints["first_deploy_pending"] == "bulkhead deploy --app blog"
    first = view(cluster(), replace(empty, additional={"blog": deployed}))
    assert {"release_missing", "endpoint_failing"} <= {finding.code for finding in first.findings}


def test_status_asks_each_host_once_for_all_applications(monkeypatch):
    probed = []

    def report(settings):
        units = {"failed": [], "services": dict.fromkeys(settings["services"], "active")}
        return {"parts": {"units": units, "maintenance_mode": settings["suffix"] == "-blog"}, "errors": {}}

    def run(host, command, **_):
        probed.append(host.name)
        if host.name == "db3":
            raise UnreachableError(host.name, "timed out")
        settings = json.loads(shlex.split(command)[-1])
        output = {**report(settings), "additional": [report(own) for own in settings["additional"]]}
        return Mock(stdout=json.dumps(output))

    monkeypatch.setattr("bulkhead.status.facts.outside", Mock())
    shop = gather(whole := cluster(), Mock(run=run, map_hosts=map_hosts))
    blog = shop.additional["blog"]
    assert sorted(probed) == sorted(whole.everyone)
    assert [name for name, node in blog.nodes.items() if node.unreachable] == ["db3"]
    assert [bool(own.nodes["lb1"].maintenance_mode) for own in (shop, blog)] == [False, True]
    assert blog.nodes["app1"].services.keys() > shop.nodes["app1"].services.keys()
    assert blog.responses.keys() == {address.name for address in whole.public}


def test_host_leaves_the_pools_and_caches_of_all_applications():
    hosts = {"app_servers": ["app1"], "caches": ["cache1"]}
    uncached = BLOG | {"slot": 3, "application": DESCRIPTION | {"cache": False}}
    whole = inventory(
        hosts, application={"name": "shop", **DESCRIPTION}, applications={"blog": BLOG, "wiki": uncached}
    )
    assert [pool.backend for pool in all_pools(whole)] == ["pool_web", "pool_blog.web", "pool_wiki.web"]
    actions = Mock()
    for service in services_of(whole, Mock(), actions):
        service.rejoin("cache1", Mock(claims={}))
    units = [call.args[1].split()[-1] for call in actions.run.call_args_list]
    assert units == ["valkey-server.service", "valkey-server@blog.service"]


def test_logs_accept_the_pool_as_alerts_name_it():
    query = query_of(cluster(), Options(pool="blog.web"), 0)
    assert (query.pool, query.units) == ("blog.web", ("blog-web",))


@pytest.mark.parametrize(
    "name", ["shop", "shop_2", "Blog", "my-blog", "blog_", "postgresql", "root", "a" * 25]
)
def test_name_is_refused(name):
    assert name_problem(name, "shop")


def test_host_refuses_foreign_files_and_a_used_slot(tmp_path, monkeypatch):
    monkeypatch.setattr(on_host, "SLOTS", tmp_path / "slots")
    monkeypatch.setattr(on_host, "DIRECTORIES", (f"{tmp_path}/{{}}",))
    on_host.reserve("blog", "1", dry_run=False)
    for name in ("blog", "wiki"):
        (tmp_path / name).mkdir()
    on_host.reserve("blog", "1", dry_run=False)
    for name, slot in (("wiki", "2"), ("forum", "1"), ("blog", "2")):
        with pytest.raises(Refusal):
            on_host.reserve(name, slot, dry_run=False)


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_editing_keeps_comments_and_line_endings(tmp_path, newline):
    file = tmp_path / "file.yml"
    file.write_text(
        "top:\n    a:  # first\n        x: 1\n    # about b\n    b:\n        x: 2\nlast: 3", newline=newline
    )
    edited = YamlFile(file)
    edited.set("y: 4", "top", "b", "y")
    edited.set("", "top", "a")
    assert edited.text.split(newline) == [
        "top:",
        "    # about b",
        "    b:",
        "        x: 2",
        "        y: 4",
        "last: 3",
        "",
    ]


def test_app_option_has_a_short_flag_only_in_new():
    short = {
        command
        for command in namespace.task_names
        for option in namespace[command].get_arguments()
        if option.name == "app" and option.nicknames
    }
    assert short == {"new"}
