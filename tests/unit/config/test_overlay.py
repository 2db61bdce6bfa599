"""The overlay that app.inspect generates, loaded by Django through WSGI, and the check of a deploy."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import jinja2
import pytest
import yaml

from bulkhead.config.backups import UploadsBucket
from bulkhead.config.description.checks import Checks
from bulkhead.config.description.derived_settings import derived_settings
from bulkhead.config.description.placeholders import PROVIDED
from bulkhead.errors import RefusedError
from bulkhead.node.app_check import loader
from bulkhead.node.application.command import BACKGROUND
from bulkhead.node.build_release.release import add_modules
from bulkhead.operations.releases.build import modules
from bulkhead.operations.tiers.application.checks import enforce
from bulkhead.projects.inspection.describe import describe
from bulkhead.projects.inspection.text import text_of
from tests import loopback
from tests.unit.config.test_inspection import write

pytestmark = pytest.mark.real_programs

BASE = """\
import os
from pathlib import Path
BASE_DIR = Path(__file__).resolve().parent.parent
SECRET_KEY = "published-in-the-repository"
INSTALLED_APPS = ["django.contrib.staticfiles"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": BASE_DIR / "db.sqlite3"}}
"""
WSGI = """\
import os
from django.core.wsgi import get_wsgi_application
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")
application = get_wsgi_application()
"""
BASIC_PROBLEMS = f"""
import sys
sys.path.append({loader.ROOT!r})
from bulkhead.node.app_check import basic, loader
def report():
    settings = loader.load(sys.argv[1])
    return [] if settings is None else list(basic.problems(loader.values_of(settings)))
loader.print_and_exit(report)
"""
SHOW = """
import json, pkgutil, sys
pkgutil.resolve_name(sys.argv[1])
from django.conf import settings
values = vars(settings._wrapped).items()
print(json.dumps({name: value for name, value in values if name.isupper()}, default=str))
"""
KEY = "from-the-vault"
HOSTS = ["shop.example", "198.18.0.101"]
CACHE = {"address": "198.18.0.103", "port": 6379, "user": "shop", "password": "x", "jobs": True}
CLUSTER = PROVIDED | {
    "DATABASE_HOST": "198.18.0.103",
    "BROKER_ADDRESSES": "198.18.0.103:5671",
    "MEDIA_ROOT": "/srv/volumes/uploads/media",
}


def as_release(python: Path) -> Path:
    """Adds Bulkhead's modules to the virtual environment, as a build does."""
    add_modules(python.parents[1], modules.files(), {})
    return python


@pytest.fixture(scope="session")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    # Debian's Python, as on a host. django-configurations does not run on 3.15.
    directory = tmp_path_factory.mktemp("django") / "venv"
    return as_release(
        loopback.virtualenv(directory, "tests/django-requirements.txt", base="/usr/bin/python3")
    )


class Project:
    def __init__(self, python: Path, root: Path, settings: str, **files: str) -> None:
        self.python = python
        self.root = write(root / "shop", {"shop/settings.py": BASE + settings, "shop/wsgi.py": WSGI, **files})
        self.entry = "shop.wsgi:application"
        self.environment = {**CLUSTER, "SECRET_KEY": KEY}

    def inspect(self) -> Project:
        """Adds the overlay, and takes the variables of the description."""
        description = describe(self.root, None, "shop")
        for path, text in description.files.items():
            if path.startswith("overlay/"):
                (self.root / path.removeprefix("overlay/")).write_text(text)
        self.text = text_of(description, "../shop")
        data = yaml.safe_load(self.text)
        self.application = application = data["application"]
        varying = {
            name: jinja2.Template(value).render(public_hosts=HOSTS)
            for name, value in data["application_environment"].items()
        }
        secrets = {name: f"{KEY}-{name.lower()}" for name in application["secrets"]}
        own = application["environment"]
        required = {name: "supplied" for name, value in own.items() if value is None}
        values = {**CLUSTER, **own, **required, **varying}
        derived = derived_settings(values, secrets, application.get("aliases", {}), cache=CACHE)
        self.environment = {name: str(value) for name, value in (values | secrets | derived).items()}
        self.entry = application["wsgi"]
        return self

    def run(self, *arguments: str, stdin: str = "") -> Any:
        process = subprocess.run(
            [self.python, *arguments],
            cwd=self.root,
            env={"PATH": os.defpath, **self.environment},
            input=stdin,
            capture_output=True,
            text=True,
        )
        assert process.returncode == 0, process.stderr
        return json.loads(process.stdout)

    def settings(self) -> dict[str, Any]:
        return self.run("-c", SHOW, self.entry)

    def problems(self) -> set[tuple[str, str]]:
        problems = self.run("-c", BASIC_PROBLEMS, self.entry)
        assert "published-in" not in str(problems)
        return {(check, setting) for check, setting, _ in problems}


DERIVED = """
SESSION_COOKIE_SECURE = not DEBUG
if DEBUG:
    CORS_ALLOW_ALL_ORIGINS = True
"""


@pytest.mark.parametrize(
    "debug",
    [
        'DEBUG = os.environ.get("DEBUG", True)',
        'DEBUG = os.environ["DEBUG"]',
        'import environ\nDEBUG = environ.Env().bool("SHOP_DEBUG", True)',
        'DEBUG = bool(os.environ.get("DEBUG", "1"))',
        'DEBUG = "ON_SERVER" not in os.environ',
        'DEBUG = True\nif os.environ.get("STAGE") == "production":\n    DEBUG = False',
        "DEBUG = 1",
        'DEBUG = os.getenv("DEBUG", "True")\nDEBUG = DEBUG.lower() in ("true", "1")',
        'os.environ.setdefault("DEBUG", "True")\nDEBUG = os.getenv("DEBUG", "False") == "True"',
    ],
)
def test_debug_is_off_also_for_derived_settings(python: Path, tmp_path: Path, debug: str) -> None:
    settings = Project(python, tmp_path, debug + DERIVED).inspect().settings()
    assert (settings["DEBUG"], settings["SESSION_COOKIE_SECURE"]) == (False, True)
    assert "CORS_ALLOW_ALL_ORIGINS" not in settings


SAFE = {
    "nothing": "",
    "a conditional key": 'if os.environ.get("ON_SERVER"):\n    SECRET_KEY = os.environ["SECRET_KEY"]',
    "a copied key": 'SIMPLE_JWT = {"SIGNING_KEY": SECRET_KEY}\nSALTED = SECRET_KEY + "x"',
    "a second key": 'TOKEN_SECRET = os.environ.get("TOKEN_SECRET", "change-me")',
    "a prefix": """
import environ
env = environ.Env()
env.prefix = "SHOP_"
SECRET_KEY = env("SECRET_KEY", default="published")
ALLOWED_HOSTS = env.list("ALLOWED_HOSTS")
THEME = env.json("THEME", {"a": 1})
DOMAIN = env.str("MAIL_DOMAIN", BASE_DIR.name)
assert THEME and DOMAIN and env("SENDER") == "supplied"
""",
    "a conditional database": """
if os.environ.get("STAGE", "dev") != "dev":
    DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "HOST": os.environ["DB_HOST"]}}
""",
    "no default database": "DATABASES = {}",
    "a part of the database": """
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "HOST": os.environ["DB_HOST"],
                         "PORT": int(os.environ["DB_PORT"]), "NAME": "shop_prod", "USER": "postgres"}}
""",
    "a configuration file": """
import configparser
def load():
    parser = configparser.ConfigParser()
    assert not os.environ.get("SHOP_CONFIG")
    parser.read(os.environ.get("SHOP_CONFIG", "shop.ini"))
    return parser
conf = load()
DATABASES = {"default": {"ENGINE": "django.db.backends." + conf.get("db", "kind", fallback="sqlite3"),
                         "HOST": conf.get("db", "host", fallback=""),
                         "PASSWORD": conf.get("db", "password", fallback="")}}
STATIC_ROOT = conf.get("files", "static", fallback="/nowhere")
""",
    "one domain": 'SITE = os.environ.get("DOMAIN", "example.com")\nALLOWED_HOSTS = [SITE, f"www.{SITE}"]',
    "old hosts": 'DEBUG = True\nALLOWED_HOSTS = ["*"] if DEBUG else ["old.example.com"]',
    "hosts as JSON": 'import json\nALLOWED_HOSTS = json.loads(os.environ["ALLOWED_HOSTS"])',
    "a level of logging": "from logging import DEBUG\nassert DEBUG == 10",
    "a local Redis": """
REDIS = os.environ.get("REDIS_URL", "redis://localhost:6379")
CACHES = {"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": REDIS}}
RQ_QUEUES = {"default": {"HOST": "localhost", "PORT": 6379}}
CHANNEL_LAYERS = {"default": {"BACKEND": "channels_redis.core.RedisChannelLayer"}}
HUEY = {"name": "shop"}
CELERY_RESULT_BACKEND = REDIS
""",
}


@pytest.mark.parametrize("case", SAFE)
def test_the_overlay_sets_what_bulkhead_manages(python: Path, tmp_path: Path, case: str) -> None:
    project = Project(python, tmp_path, SAFE[case]).inspect()
    settings = project.settings()
    assert settings["SECRET_KEY"].startswith(KEY)
    assert "published" not in json.dumps(settings)
    assert settings["ALLOWED_HOSTS"] == HOSTS
    database = settings["DATABASES"]["default"]
    assert database["ENGINE"] == "django.db.backends.postgresql"
    assert [database[name] for name in ("HOST", "NAME", "USER")] == ["198.18.0.103", *["placeholder"] * 2]
    assert database["OPTIONS"]["sslmode"] == "verify-full"
    assert settings["STATIC_ROOT"] == str(project.root / project.application["static"]["directory"])
    assert project.problems() == set()


def test_huey_moves_from_its_file_to_valkey(python: Path, tmp_path: Path) -> None:
    huey = 'HUEY = {"huey_class": "huey.SqliteHuey", "filename": "tasks.db", "consumer": {"workers": 2}}'
    project = Project(python, tmp_path, huey).inspect()
    assert project.settings()["HUEY"] == {
        "huey_class": "huey.PriorityRedisHuey",
        "connection": {"url": project.environment["JOB_QUEUE_URL"]},
        "consumer": {"workers": 2},
        "immediate": False,
    }


def test_only_background_work_may_idle_in_a_transaction(python: Path, tmp_path: Path) -> None:
    databases = """
DATABASES = {
    "default": {"HOST": os.environ["DATABASE_HOST"], "OPTIONS": {"options": "-c search_path=shop"}},
    "other": {"HOST": "elsewhere.example"},
}
"""
    project = Project(python, tmp_path, databases)

    def options() -> list[str | None]:
        return [each.get("OPTIONS", {}).get("options") for each in project.settings()["DATABASES"].values()]

    assert options() == ["-c search_path=shop", None]
    project.environment |= BACKGROUND
    assert options() == ["-c idle_in_transaction_session_timeout=0 -c search_path=shop", None]


def test_settings_in_classes_are_overridden_too(python: Path, tmp_path: Path) -> None:
    classes = """
from configurations import Configuration, values
class Production(Configuration):
    DEBUG = True
    SECRET_KEY = "published-in-the-repository"
    SIMPLE_JWT = {"SIGNING_KEY": SECRET_KEY}
    INSTALLED_APPS = INSTALLED_APPS
    TITLE = values.Value("Shop")
"""
    wsgi = "from configurations.wsgi import get_wsgi_application\napplication = get_wsgi_application()\n"
    project = Project(python, tmp_path, classes, **{"shop/wsgi.py": wsgi}).inspect()
    settings = project.settings()
    assert (settings["DEBUG"], settings["TITLE"], settings["ALLOWED_HOSTS"]) == (False, "Shop", HOSTS)
    assert settings["SIMPLE_JWT"]["SIGNING_KEY"] == settings["SECRET_KEY"]
    assert project.problems() == set()


def test_uploads_are_private_and_derived_paths_follow(python: Path, tmp_path: Path) -> None:
    media = """
MEDIA_URL = "/media/"
MEDIA_ROOT = BASE_DIR / "static" / "documents"
THUMBNAILS = MEDIA_ROOT / "thumbnails"
PRIVATE_STORAGE_ROOT = BASE_DIR / "private"
"""
    project = Project(python, tmp_path, media).inspect()
    assert project.application["media"] == {
        "volume": "uploads",
        "internal_url": "/private-x-accel-redirect/",
        "internal_path": "/srv/volumes/uploads/private",
    }
    assert "ANYBODY" in project.text
    settings = project.settings()
    assert settings["THUMBNAILS"] == "/srv/volumes/uploads/media/thumbnails"
    assert settings["PRIVATE_STORAGE_ROOT"] == "/srv/volumes/uploads/private"


def test_uploads_go_to_the_bucket_of_the_environment(python: Path, tmp_path: Path) -> None:
    static = {"BACKEND": "django.contrib.staticfiles.storage.ManifestStaticFilesStorage"}
    project = Project(
        python, tmp_path, f"MEDIA_ROOT = 'media'\nSTORAGES = {{'staticfiles': {static}}}"
    ).inspect()
    assert project.settings()["STORAGES"] == {"staticfiles": static}
    options = UploadsBucket(bucket="shop", region="fsn1").storage_options(["id", "secret"])
    project.environment["UPLOADS_S3_OPTIONS"] = json.dumps(options)
    default = {"BACKEND": "bulkhead_storage.Storage", "OPTIONS": options}
    assert project.settings()["STORAGES"] == {"staticfiles": static, "default": default}
    assert project.problems() == set()


def test_bucket_needs_no_overlay(python: Path, tmp_path: Path) -> None:
    project = Project(python, tmp_path, POSTGRES + "AWS_LOCATION = 'other'")
    project.environment["UPLOADS_S3_OPTIONS"] = '{"bucket_name": "shop"}'
    settings = project.settings()
    assert settings["STORAGES"]["default"]["BACKEND"] == "bulkhead_storage.Storage"
    assert settings["STORAGES"]["staticfiles"]["BACKEND"].startswith("django.")
    assert settings["UPLOADS_INHERIT_AWS_SETTINGS"] is False
    assert project.problems() == set()


@pytest.mark.parametrize("backend", ["bulkhead_storage.Storage", "shop.Subclass", "storages.backends.s3.S3"])
def test_storage_that_the_settings_name_is_kept(python: Path, tmp_path: Path, backend: str) -> None:
    storages = {"default": {"BACKEND": backend, "OPTIONS": {"location": "own"}}}
    project = Project(python, tmp_path, f"STORAGES = {storages}")
    project.environment["UPLOADS_S3_OPTIONS"] = "{}"
    settings = project.settings()
    assert settings["STORAGES"] == storages
    assert "UPLOADS_INHERIT_AWS_SETTINGS" not in settings


def test_an_entry_point_that_forces_its_settings_gets_the_overlay(python: Path, tmp_path: Path) -> None:
    forced = WSGI.replace(".setdefault(", "[").replace(', "shop.settings")', '] = "shop.settings"')
    manage = forced + "from django.conf import settings\nprint(f'\"{settings.SETTINGS_MODULE}\"')\n"
    project = Project(python, tmp_path, "", **{"shop/wsgi.py": forced, "manage.py": manage}).inspect()
    assert project.problems() == set()
    assert project.run(*project.application["migrate"][1:]) == "bulkhead_settings"
    project.entry = "shop.wsgi:application"
    assert ("overlay", "DJANGO_SETTINGS_MODULE") in project.problems()


def test_a_package_that_reads_the_settings_on_import_gets_all_of_them(python: Path, tmp_path: Path) -> None:
    files = {
        "shop/__init__.py": "from .celery import APPS\n",
        "shop/celery.py": "from django.conf import settings\nAPPS = settings.INSTALLED_APPS\n",
        "manage.py": "import django, json\ndjango.setup()\nimport shop\nprint(json.dumps(shop.APPS))\n",
    }
    project = Project(python, tmp_path, "", **files).inspect()
    assert project.run(*project.application["migrate"][1:]) == ["django.contrib.staticfiles"]
    assert project.problems() == set()


POSTGRES = """
SECRET_KEY = os.environ["SECRET_KEY"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "HOST": os.environ["DATABASE_HOST"]}}
"""


@pytest.mark.parametrize(
    ("settings", "check", "setting"),
    [
        ('DEBUG = "False"', "debug", "DEBUG"),
        ('DATABASES["archive"] = {"ENGINE": "django.db.backends.sqlite3"}', "sqlite", "DATABASES.archive"),
        ('DATABASES["default"]["HOST"] = ""', "localhost", "DATABASES.default"),
        ('SECRET_KEY = "published-in-the-repository"', "secret_key", "SECRET_KEY"),
        ('SECRET_KEY = "ab" * 25', "secret_key", "SECRET_KEY"),
        ('SECRET_KEY_FALLBACKS = ["old key"]', "secret_key", "SECRET_KEY_FALLBACKS"),
        ('JWT = {"SIGNING_KEY": "published-in-the-repository"}', "secret_key", "JWT.SIGNING_KEY"),
        ("from shop.base import PEPPER", "secret_key", "PEPPER"),
        ('CACHES = {"x": {"LOCATION": ["127.0.0.1:11211"]}}', "localhost", "CACHES.x.LOCATION"),
        ('CELERY_BROKER_URL = "amqp://guest:guest@localhost//"', "localhost", "CELERY_BROKER_URL"),
        ('CELERY_RESULT_BACKEND = "redis://"', "localhost", "CELERY_RESULT_BACKEND"),
        ('HUEY = {"name": "shop"}', "localhost", "HUEY"),
    ],
)
def test_the_check_finds_unsafe_values(
    python: Path, tmp_path: Path, settings: str, check: str, setting: str
) -> None:
    base = 'SECRET_KEY = "published-in-the-base"\nPEPPER = f"{SECRET_KEY}:1"\n'
    project = Project(python, tmp_path, POSTGRES + settings, **{"shop/base.py": base})
    assert project.problems() == {(check, setting)}


def test_the_check_accepts_what_is_harmless(python: Path, tmp_path: Path) -> None:
    harmless = """
print("loading")
CELERY_BROKER_URL = "redis://localhost"
GITHUB_CLIENT_SECRET = "unset"
CACHES = {"default": {"BACKEND": "django.core.cache.backends.locmem.LocMemCache", "LOCATION": "local"}}
"""
    needs_table = WSGI + "raise RuntimeError('no such table')\n"
    project = Project(python, tmp_path, POSTGRES + harmless, **{"shop/wsgi.py": needs_table})
    project.environment["CELERY_BROKER_URL"] = "amqps://198.18.0.103"
    assert project.problems() == set()
    (project.root / "shop/wsgi.py").write_text("application = print\n")  # without Django
    assert project.problems() == set()


def test_problems_stop_a_deploy_unless_they_are_waived() -> None:
    problems = [
        {"check": "debug", "setting": "DEBUG", "message": "DEBUG is on"},
        {"check": "localhost", "setting": "CACHES.default.LOCATION", "message": "the cache is local"},
    ]
    lines: list[str] = []
    with pytest.raises(RefusedError, match="localhost: the cache is local") as refusal:
        enforce(Checks(waive=("debug", "CACHE")), "app1", problems, lines.append)
    assert "DEBUG" not in refusal.value.message
    enforce(Checks(waive=("debug", "CACHES.default")), "app1", problems, lines.append)


def test_own_database_url_is_used_without_the_clusters_ca(python, tmp_path):
    project = Project(python, tmp_path, "").inspect()
    assert project.settings()["DATABASES"]["default"]["OPTIONS"]["sslmode"] == "verify-full"
    project.environment["DATABASE_URL"] = "postgres://ann:p%40ss@db.example.org/old?sslmode=require"
    database = project.settings()["DATABASES"]["default"]
    fields = [database[name] for name in ("HOST", "PORT", "NAME", "USER", "PASSWORD", "OPTIONS")]
    assert fields == ["db.example.org", "", "old", "ann", "p@ss", {"sslmode": "require"}]


@pytest.mark.parametrize("backend", ["storages.backends.s3.S3Storage", "shop.buckets.Media"])
def test_own_remote_storage_is_kept_unless_the_environment_names_a_bucket(python, tmp_path, backend):
    settings = (
        f'MEDIA_ROOT = "m"\nSTORAGES = dict.fromkeys(["default", "staticfiles"], {{"BACKEND": "{backend}"}})'
    )
    files = {"shop/buckets.py": "from storages.backends.s3 import S3Storage\nclass Media(S3Storage): pass"}
    project = Project(python, tmp_path, settings, **files).inspect()
    project.environment |= {"UPLOADS_S3_OPTIONS": "{}", "UPLOADS_URL": "/uploads/"}
    storages = project.settings()["STORAGES"]
    assert (storages["default"]["BACKEND"], backend in project.text) == (backend, True)
    assert storages["staticfiles"]["BACKEND"].startswith("django.")
    del project.environment["UPLOADS_URL"]
    assert project.settings()["STORAGES"]["default"]["BACKEND"] == "bulkhead_storage.Storage"


def test_remote_storage_that_is_not_kept_gives_way_to_the_volume(python, tmp_path):
    settings = 'MEDIA_ROOT = "m"\nSTORAGES = {"default": {"BACKEND": "storages.backends.s3.S3Storage"}}'
    project = Project(python, tmp_path, settings).inspect()
    assert project.settings()["STORAGES"]["default"]["BACKEND"].endswith("S3Storage")
    overlay = project.root / "bulkhead_settings.py"
    overlay.write_text(overlay.read_text().replace("STORAGE = True", "STORAGE = False"))
    assert project.settings()["STORAGES"]["default"]["BACKEND"].endswith("FileSystemStorage")


def test_preview_saves_to_its_own_directory(python, tmp_path):
    project = Project(
        python, tmp_path, 'STORAGES = {"default": {"BACKEND": "storages.backends.s3.S3Storage"}}'
    )
    project.environment["BULKHEAD_PREVIEW"] = "fix.previews.example"
    assert project.settings()["STORAGES"]["default"]["BACKEND"].endswith("FileSystemStorage")
