"""A converge asks before a default refuses uploads or changes a setting, and a deploy waits for that."""

import shlex
import subprocess

import pytest

from bulkhead.cluster import archive
from bulkhead.cluster.connections import Connections, Result
from bulkhead.config.inventory import from_data
from bulkhead.config.places import FILES
from bulkhead.errors import CommandError, RefusedError
from bulkhead.operations.commands.converge import applications
from bulkhead.operations.releases.manifest import PROGRAM
from bulkhead.operations.tiers.application import live_settings
from tests import loopback
from tests.sources import write
from tests.unit.config.test_overlay import POSTGRES, Project

pytestmark = pytest.mark.real_programs

LOAD = 'import environ\nenviron.Env.read_env(BASE_DIR / ".env", overwrite={})\n'
NGINX = "listen unix:/run/request-buffer/web.sock;\n        client_max_body_size {}m;\n"


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    """That of a stored release, without Bulkhead's modules."""
    return loopback.virtualenv(tmp_path_factory.mktemp("stored"), "tests/django-requirements.txt")


class Server(Connections):
    """Runs commands on this machine, with a directory in place of the host's root."""

    def __init__(self, root):
        super().__init__()
        self.root, self.launcher = root, "false"

    def deploy(self, python, settings, env_file="", **variables):
        project = Project(python, self.root / "source", POSTGRES + settings, **{".env": env_file})
        (self.root / "srv/shop/current").mkdir(parents=True)
        environment = [f"{name}={value}" for name, value in (project.environment | variables).items()]
        self.launcher = shlex.join(["env", "-iC", str(project.root), *environment, str(python)])

    def run(self, host, command, *, input=None, check=True, **_options):
        command = command.replace(" /srv/", f" {self.root}/srv/").replace(" /etc/", f" {self.root}/etc/")
        command = command.replace(PROGRAM.command("run", "python"), self.launcher)
        command = command.replace(archive.directory(), str(FILES))
        process = subprocess.run(["sh", "-c", command], input=input or "", capture_output=True, text=True)
        if check and process.returncode:
            raise CommandError(host.name, command, process.returncode, process.stderr)
        return Result(process.stdout, process.stderr, process.returncode)


@pytest.fixture
def server(tmp_path):
    return Server(tmp_path)


def inventory(**fields):
    application = {"name": "shop", "source": "shop", "wsgi": "shop.wsgi:application", **fields}
    variables = {"environment_name": "test", "application": application, "node_memory_megabytes": 4096}
    data = {"all": {"children": ["app_servers"]}, "app_servers": {"hosts": ["app1"]}}
    return from_data(data | {"_meta": {"hostvars": {"app1": variables}}}, sources="test")


def asked(server, **fields):
    return {
        question.topic: question.message for question in applications.questions(inventory(**fields), server)
    }


def test_new_cluster_has_no_question(server):
    assert asked(server) == {}


@pytest.mark.parametrize(
    ("current", "web", "topics"),
    [
        (20_000, None, ["uploads"]),
        (20_000, {"buffered": False}, ["uploads"]),
        (100, None, []),
        (50, None, []),
        (20_000, {"max_body_megabytes": 100}, []),
        (20_000, {"max_body_megabytes": None}, []),
        (20_000, {"buffered": False, "buffer_chunked": False}, []),
    ],
)
def test_only_a_default_that_lowers_the_body_limit_is_asked(server, current, web, topics):
    write(server.root, {"etc/bulkhead/requests/nginx.conf": NGINX.format(current)})
    assert list(asked(server, pools={"web": web})) == topics


def test_overridden_variable_stops_deploys_until_it_is_accepted_once(python, server):
    server.deploy(python, LOAD.format(True), "GREETING='hunter2'\nOWN=1\n", GREETING="cluster")
    fields = {"environment": {"GREETING": "cluster"}}
    cluster, message = inventory(**fields), asked(server, **fields)["settings"]
    assert "GREETING" in message
    assert "OWN" not in message
    assert "hunter2" not in message
    with pytest.raises(RefusedError, match="GREETING"):
        live_settings.require_accepted(cluster, server, cluster.host("app1"))
    applications.accept(cluster, server)
    assert asked(server, **fields) == {}
    live_settings.require_accepted(cluster, server, cluster.host("app1"))


def test_file_that_does_not_override_is_not_asked(python, server):
    server.deploy(python, LOAD.format(False), "DATABASE_HOST=localhost\nOWN=1\n")
    assert asked(server) == {}


def test_variable_that_only_the_file_sets_would_be_lost(python, server):
    server.deploy(python, LOAD.format(False), "CACHE_URL=redis://cache.example\n")
    assert "CACHE_URL" in asked(server)["settings"]


def test_storage_on_a_disk_is_asked_unless_the_release_has_the_startup_module(python, server):
    server.deploy(python, "", UPLOADS_S3_OPTIONS="{}")
    assert "STORAGES.default" in asked(server)["settings"]
    write(server.root, {"srv/shop/current/venv/lib/python3.13/site-packages/bulkhead.pth": ""})
    assert asked(server) == {}
