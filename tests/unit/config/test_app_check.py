"""The rules of `bulkhead app.check`, on settings that a real Django has loaded."""

import pytest

from bulkhead.config.description.checks import Checks
from bulkhead.errors import RefusedError
from bulkhead.node.app_check import loader
from bulkhead.operations.releases.build import additions
from bulkhead.operations.tiers.application.checks import enforce
from tests.unit.config.test_overlay import HOSTS, POSTGRES, Project
from tests.unit.config.test_overlay import python as python

pytestmark = pytest.mark.real_programs

# No lookup leaves this machine, and the release is read-only even for root.
HOST = """
import socket
def lookup(host, _port):
    if host not in ("shop.example", "api.stripe.com"):
        raise socket.gaierror(socket.EAI_NONAME, "")
socket.getaddrinfo = lookup
os.access = lambda path, _mode: str(path).startswith(("/var", "/srv"))
MIDDLEWARE = [f"django.middleware.{name}Middleware" for name in
              ("security.Security", "csrf.CsrfView", "clickjacking.XFrameOptions")]
CSRF_COOKIE_SECURE = True
ALLOWED_HOSTS = ["shop.example"]
"""
KEY = "abcdefghij" * 6
STAGE = """
LOCAL = os.environ.get("STAGE", "dev") == "dev"
if LOCAL:
    REST_FRAMEWORK = {"DEFAULT_PERMISSION_CLASSES": ["rest_framework.permissions.AllowAny"]}
"""


def report(project, **extras):
    project.environment["SECRET_KEY"] = KEY
    request = {"cluster": {"names": HOSTS, "host_count": 3, "has_workers": True}, "secrets": ["SECRET_KEY"]}
    result = project.run("-", stdin=loader.program("run", project.entry, request | {"extras": extras}))
    assert KEY not in str(result)
    assert "hunter2" not in str(result)
    return result


def findings(project):
    return {(row["check"], row["setting"], row["is_certain"]) for row in report(project)["problems"]}


def test_wrong_values_are_found_and_never_printed(python, tmp_path):
    settings = """
STRIPE_ENDPOINT_SECRET = os.environ.get("STRIPE_ENDPOINT_SECRET", "hunter2")
MAPS = {"providers": [{"api_key": "hunter2"}]}
SITE_ROOT = "https://shop.example,www.shop.example"
BROKER = {"url": "amqp://guest:hunter2@rabbitmq:5672"}
THROTTLE = {"url": "redis://127.0.0.1:6379/3"}
HOOKS = {SECRET_KEY: "https://hooks.example.com/"}
SESSION_ENGINE = "django.contrib.sessions.backends.cached_db"
CACHES = {"default": {"BACKEND": "django.core.cache.backends.locmem.LocMemCache"}}
ATTACHMENT_DIR = Path("/var/lib/shop/attachments")
EXPORT_ROOT = BASE_DIR / "exports"
LOGGING = {"version": 1, "handlers": {"file": {"class": "logging.FileHandler", "filename": "debug.log"}}}
EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"
CELERY_TASK_ALWAYS_EAGER = True
MIDDLEWARE += ["silk.middleware.SilkyMiddleware"]
CSRF_COOKIE_SECURE = False
import environ
SENTRY_DSN = environ.Env().str("SENTRY_DSN", "")
NO_HOSTS = {"stream": "ext://sys.stdout", "handler": "cfg://handlers", "deep_link": "shop://login"}
"""
    assert findings(Project(python, tmp_path, POSTGRES + HOST + STAGE + settings)) == {
        ("published_secret", "STRIPE_ENDPOINT_SECRET", True),
        ("published_secret", "MAPS.providers.api_key", False),
        ("site_address", "SITE_ROOT", True),
        ("address", "THROTTLE.url", False),
        ("address", "BROKER.url", False),
        ("address", "HOOKS....", False),
        ("sessions", "SESSION_ENGINE", True),
        ("local_cache", "CACHES.default", True),
        ("local_files", "ATTACHMENT_DIR", True),
        ("unwritable", "EXPORT_ROOT", False),
        ("unwritable", "LOGGING.handlers.file.filename", True),
        ("mail", "EMAIL_BACKEND", True),
        ("eager_tasks", "CELERY_TASK_ALWAYS_EAGER", True),
        ("development", "MIDDLEWARE", True),
        ("open_permissions", "REST_FRAMEWORK.DEFAULT_PERMISSION_CLASSES", False),
        ("unset", "STAGE", False),
        ("empty", "SENTRY_DSN", False),
        ("django", "security.W016", False),
    }


@pytest.mark.parametrize(
    ("settings", "views", "is_replaced"),
    [
        ("", "", False),
        ("", "from django.core.cache import cache", True),
        ('CACHES = {"default": {"BACKEND": "django.core.cache.backends.locmem.LocMemCache"}}', "", True),
    ],
)
def test_overlay_replaces_a_local_cache_that_is_used(python, tmp_path, settings, views, is_replaced):
    project = Project(python, tmp_path, settings, **{"shop/views.py": views}).inspect()
    assert project.application.get("cache", False) is is_replaced
    assert "local_cache" not in {check for check, _, _ in findings(project)}


def test_cache_gets_a_client_unless_it_has_one():
    assert "\nredis==" in additions.completed("django==5.2", has_cache=True)[0]
    assert "\nredis==" not in additions.completed("valkey==6.1", has_cache=True)[0]


def test_sound_settings_have_no_finding(python, tmp_path):
    settings = """
ALLOWED_HOSTS = ["localhost"]
CORS_ALLOWED_ORIGINS = ["http://localhost:3000"]
SITE_URL, STRIPE_URL = "https://shop.example", "https://api.stripe.com"
FORMS = {"reset_password": "shop.forms.ResetForm"}
LOGIN_URL, UPLOAD_PATH, LOCALE_PATHS = "/login/", "uploads/", [BASE_DIR / "locale"]
PAGE_SIZE = os.getenv("PAGE_SIZE", 20)
"""
    result = report(Project(python, tmp_path, POSTGRES + HOST + settings))
    assert result["problems"] == []
    assert {"PAGE_SIZE", "DATABASE_HOST"} <= set(result["variables"])


def test_plain_s3_storage_stops_a_deploy(python, tmp_path):
    settings = 'STORAGES = {"default": {"BACKEND": "storages.backends.s3.S3Storage"}}'
    project = Project(python, tmp_path, POSTGRES + HOST + settings)
    project.environment["UPLOADS_S3_OPTIONS"] = "{}"
    assert findings(project) == {("overwritten_uploads", "STORAGES.default", True)}


def test_own_storage_on_a_disk_stops_a_deploy_until_it_is_replaced(python, tmp_path):
    files = {"shop/disk.py": "from django.core.files.storage import *\nclass Own(FileSystemStorage): pass"}
    settings = POSTGRES + HOST + 'STORAGES = {"default": {"BACKEND": "shop.disk.Own"}}\n'
    project = Project(python, tmp_path, settings, **files)
    project.environment["UPLOADS_S3_OPTIONS"] = "{}"
    [problem] = report(project)["problems"]
    assert (problem["check"], problem["is_certain"]) == ("uploads", True)
    with (project.root / "shop/settings.py").open("a") as file:
        file.write(problem["fix"].removeprefix("In the overlay: "))
    assert findings(project) == set()


def test_draft_replaces_only_placeholders_of_the_sites_address(python, tmp_path):
    settings = 'WAGTAILADMIN_BASE_URL = "http://example.com"\nSITE_URL = "https://shop.org"'
    values = Project(python, tmp_path, settings).inspect().settings()
    assert (values["WAGTAILADMIN_BASE_URL"], values["SITE_URL"]) == (
        "https://shop.example",
        "https://shop.org",
    )


def test_suggested_lines_remove_the_findings(python, tmp_path):
    settings = (
        POSTGRES
        + HOST
        + """
BASE_URL = "http://localhost:8000"
SESSION_ENGINE = "django.contrib.sessions.backends.file"
LOGGING = {"version": 1, "handlers": {"file": {"class": "logging.FileHandler", "filename": "debug.log"}}}
HUEY = {"immediate": True, "url": "redis://shop.example"}
ATTACHMENT_DIR = BASE_DIR / "attachments"
"""
    )
    problems = report(Project(python, tmp_path / "before", settings))["problems"]
    fixes = [problem["fix"].removeprefix("In the overlay: ") for problem in problems]
    assert len(fixes) == 5
    assert findings(Project(python, tmp_path / "after", settings + "\n".join(fixes))) == set()


def test_draft_uses_the_projects_own_variables_in_their_shape(python, tmp_path):
    settings = """
from urllib.parse import urlparse
DEBUG = os.getenv("DEBUG", "True") == "True"
VERBOSE = DEBUG
SITE_ROOT = os.getenv("SITE_ROOT", "http://localhost:8000")
ALLOWED_HOSTS = v.split(",") if (v := os.getenv("ALLOWED_HOSTS")) else [urlparse(SITE_ROOT).hostname]
"""
    project = Project(python, tmp_path, HOST + STAGE + settings).inspect()
    assert not (project.root / "bulkhead_overrides.py").exists()
    values = project.settings()
    assert (values["SITE_ROOT"], values["LOCAL"], values["VERBOSE"]) == ("https://shop.example", False, False)
    assert values["SESSION_COOKIE_SECURE"]


@pytest.mark.parametrize("checks", [{}, {"strict": False, "version": 1}])
def test_only_certain_findings_block(checks):
    problem = {"check": "sessions", "setting": "SESSION_ENGINE", "message": "local", "is_certain": True}
    lines = []
    enforce(Checks(**checks), "app1", [{**problem, "is_certain": False}], lines.append)
    assert "  sessions: local" in lines
    with pytest.raises(RefusedError):
        enforce(Checks(**checks), "app1", [problem], lines.append)


def test_values_from_an_env_file_are_named(python, tmp_path):
    settings = 'import environ\nenviron.Env.read_env(BASE_DIR / ".env", overwrite=True)'
    files = {".env": "NODE_NAME=hunter2\nexport PAYMENTS_MODE='sandbox'\n", ".env.test": "UNLOADED=1\n"}
    problems = report(Project(python, tmp_path, POSTGRES + HOST + settings, **files))["problems"]
    assert [(row["setting"], "overrides" in row["message"]) for row in problems] == [
        ("NODE_NAME", True),
        ("PAYMENTS_MODE", False),
    ]


def test_ignored_database_url_unshared_storages_and_published_keys_are_named(python, tmp_path):
    settings = """
STORAGES = {
    "default": {"BACKEND": "storages.backends.s3.S3Storage"},
    "private": {"BACKEND": "django.core.files.storage.FileSystemStorage"},
}
TOKENS = {"GET_USER_SECRET_KEY": "shop.auth.key_of_user"}
INVITE_KEY, CACHE_KEY = os.getenv("INVITE_KEY", "change-me"), "shop"
"""
    project = Project(python, tmp_path, POSTGRES + HOST + settings)
    project.environment["DATABASE_URL"] = "postgres://ann:hunter2@db.example.org/old"
    project.environment |= {"UPLOADS_S3_OPTIONS": '{"endpoint_url": "https://a"}', "UPLOADS_URL": "/uploads/"}
    assert findings(project) == {
        ("database_url", "DATABASE_URL", True),
        ("own_storage", "STORAGES.default", False),
        ("local_files", "STORAGES.private", True),
        ("published_secret", "INVITE_KEY", False),
    }


MODELS = """
from django.core.files.storage import FileSystemStorage
from django.db import models

class Undeletable(FileSystemStorage):
    def delete(self, name):
        raise PermissionError("https://ann:hunter2@bucket refuses")

class Paper(models.Model):
    scan, draft = models.FileField(), models.FileField()
    signed = models.FileField(storage=Undeletable("signed"))
"""


def test_trials_leave_nothing_or_name_it(python, tmp_path):
    settings = """
INSTALLED_APPS += ["shop", "django.contrib.sites"]
SITE_ID, MEDIA_ROOT = 1, "media"
CACHES = {
    "default": {"BACKEND": "django.core.cache.backends.locmem.LocMemCache"},
    "broken": {"BACKEND": "django.core.cache.backends.filebased.FileBasedCache", "LOCATION": "/dev/null/a"},
}
"""
    project = Project(python, tmp_path, settings, **{"shop/models.py": MODELS})
    result = report(project, trials=None)
    [left] = (project.root / "signed").iterdir()
    assert [(row["service"], row["error"].partition(":")[0], row["left"]) for row in result["trials"]] == [
        ("storage of shop.Paper.scan and 1 more", "", ""),
        ("storage of shop.Paper.signed", "PermissionError", left.name),
        ("cache default", "", ""),
        ("cache broken", "NotADirectoryError", ""),
    ]
    assert not list((project.root / "media").iterdir())
    assert "SITE_ID" in [row["setting"] for row in result["problems"]]
