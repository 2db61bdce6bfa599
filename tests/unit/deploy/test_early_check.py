"""A first deploy checks a draft of its release, with the real build program and a real Django."""

import json
import subprocess

import pytest
from build_fakes import content, unpack
from rollout_fakes import NEW, OLD

from bulkhead.config.description.application import Application
from bulkhead.errors import RefusedError
from bulkhead.node.app_check import loader
from bulkhead.node.app_check.draft import IS_DRAFT
from bulkhead.operations.commands.deploy import early_check, target
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.releases.build.source import SourceFile
from bulkhead.operations.releases.failure import cause_of
from tests.sources import write
from tests.unit.config.test_app_check import HOST
from tests.unit.config.test_overlay import HOSTS, POSTGRES, Project
from tests.unit.config.test_overlay import python as python
from tests.unit.deploy import simulated_hosts, test_builds

pytestmark = pytest.mark.real_programs
home, builder, shop = test_builds.home, test_builds.builder, test_builds.shop

SHOP = {"name": "shop", "source": "shop", "wsgi": "shop.wsgi:application"}
COLLECT = ["python", "manage.py", "collectstatic"]
CONSOLE = 'EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"\n'


def test_draft_precedes_the_build_commands_and_is_never_stored(builder, shop, tmp_path):
    ran, drafts = tmp_path / "ran", []
    write(shop, {"requirements.txt": "", "conf.py": "open('made_on_import', 'w'); raise KeyError"})
    parts = {"source": str(shop), "build": [["touch", str(ran), "built"]]}
    parts |= {"static": {"url": "/static/", "directory": "public"}}
    parts |= {"environment": {"DJANGO_SETTINGS_MODULE": "conf"}}
    inventory = builder.inventory(SHOP | parts, builder_secrets=test_builds.offline(builder))

    def refuse(draft, _files):
        drafts.append(draft)
        raise RefusedError("unsafe", hint="fix")

    with pytest.raises(RefusedError):
        find_or_build(inventory, builder, print, check_draft=refuse)
    (draft,) = drafts
    assert not ran.exists()
    assert not list(draft.store.glob("*.json"))
    unpack(draft, tmp_path / "draft")
    assert (tmp_path / "draft/app/public").is_dir()
    assert (tmp_path / "draft/app/made_on_import").exists()

    release = find_or_build(inventory, builder, print, check_draft=lambda draft, _: drafts.append(draft))
    assert release.id == draft.id
    assert release.manifest.sha256 != draft.manifest.sha256
    assert content(release).keys() - content(draft).keys() == {"app/built"}
    assert set(release.manifest.layers) & set(draft.manifest.layers)
    assert find_or_build(inventory, builder, print, check_draft=refuse) == release


def checked(python, root, settings, files=None, **parts):
    """Returns the lines on the screen. Raises RefusedError as a deploy does."""
    files = files or {}
    project = Project(python, root, POSTGRES + HOST + settings, **files)
    request = {"cluster": {"names": HOSTS, "host_count": 3, "has_workers": True}, "secrets": []}

    def load(values):
        result = subprocess.run(
            [python, "-"],
            input=loader.program("run", project.entry, request),
            cwd=project.root,
            env=project.environment | {IS_DRAFT: "1", "SECRET_KEY": "abcdefghij" * 6, **values},
            capture_output=True,
            text=True,
        )
        if result.returncode:
            return [{"check": "load", "setting": "", "message": str(cause_of(result.stderr.splitlines()))}]
        return json.loads(result.stdout)["problems"]

    application = Application.model_validate(SHOP | {"frontends": [{}], "build": [COLLECT]} | parts)
    source = [SourceFile(path, "f", text.encode()) for path, text in files.items()]
    lines = []
    early_check.enforce(application, source, "app1", early_check.all_problems(load), lines.append)
    return lines


def test_all_problems_are_reported_at_once(python, tmp_path):
    settings = """
import environ
VAT_RATE = float(os.environ["VAT_RATE"])
SEARCH_URL = environ.Env().url("SEARCH_URL")
STRIPE_KEY = os.environ["STRIPE_KEY"]
SESSION_ENGINE = "django.contrib.sessions.backends.cache"
ROOT_URLCONF = "shop.urls"
"""
    with pytest.raises(RefusedError) as refused:
        checked(python, tmp_path, settings + CONSOLE, {"shop/urls.py": "import absent_package"})
    for name in ("VAT_RATE", "SEARCH_URL", "STRIPE_KEY", "sessions:", "mail:", "absent_package"):
        assert name in refused.value.message


@pytest.mark.parametrize(
    ("settings", "files"),
    [
        (CONSOLE, {}),
        ("import absent_package", {}),
        ("DEBUG = (", {}),
        ('INSTALLED_APPS += ["absent_package"]', {}),
        ("", {"shop/wsgi.py": "from shop.loaded import *\nimport absent_package"}),
    ],
)
def test_problem_that_no_build_can_fix_is_refused(python, tmp_path, settings, files):
    loaded = "import os, django\nos.environ['DJANGO_SETTINGS_MODULE'] = 'shop.settings'\ndjango.setup()"
    with pytest.raises(RefusedError):
        checked(python, tmp_path, settings, {"shop/loaded.py": loaded, **files})


@pytest.mark.parametrize(
    ("settings", "files", "parts"),
    [
        ('ASSETS = open(BASE_DIR / "dist/manifest.json").read()', {}, {}),
        ('assert (BASE_DIR / "public").is_dir()', {}, {}),
        ('DEBUG = not (BASE_DIR / "webpack-stats.json").exists()', {}, {}),
        ('DEBUG = not os.path.isdir("ui/dist")', {}, {}),
        ("from shop.assets import *", {"package.json": '"build": "node hash.js > shop/assets.py"'}, {}),
        (CONSOLE, {}, {"build": [["cp", "deploy/local.py", "shop/"], COLLECT]}),
    ],
)
def test_problem_that_the_build_may_fix_is_a_warning(python, tmp_path, settings, files, parts):
    assert checked(python, tmp_path, settings, files, **parts)[0].startswith("WARNING")


@pytest.mark.parametrize(("settings", "waive"), [("", []), (CONSOLE, ["mail"])])
def test_settings_that_pass_print_nothing(python, tmp_path, settings, waive):
    assert checked(python, tmp_path, settings, checks={"waive": waive}) == []


@pytest.mark.parametrize(("live", "is_unsafe"), [(None, False), (None, True), (OLD, False)])
def test_only_a_first_deploy_checks_a_draft(tmp_path, monkeypatch, live, is_unsafe):
    cluster = simulated_hosts.Cluster(tmp_path, monkeypatch, release=live)
    finish = target.find_or_build

    def build(*_arguments, check_draft, **_options):
        if check_draft:
            check_draft(finish(), [])
        cluster.calls.append("build")
        return finish()

    monkeypatch.setattr(target, "find_or_build", build)
    if is_unsafe:
        problem = {"check": "debug", "setting": "DEBUG", "message": "DEBUG is on"}
        monkeypatch.setattr(early_check.DeployCluster, "load_settings", lambda *_: {"problems": [problem]})
        assert isinstance(cluster.bulkhead("deploy"), RefusedError)
        assert "build" not in cluster.calls
        return
    cluster.succeeds("deploy")
    built = cluster.calls.index("build")
    early = [call for call in cluster.calls[:built] if call.endswith(("receive", "check"))]
    assert early == ([] if live else ["host1 receive", "host1 check"])
    assert {"host1 receive", "host1 check"} <= set(cluster.calls[built:])
    assert cluster.runs_only(NEW)
