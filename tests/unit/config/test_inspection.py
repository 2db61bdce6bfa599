"""`bulkhead app.inspect` on small projects in the usual forms. Preflight accepts every result."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from bulkhead.config import secrets, shape
from bulkhead.errors import SettingsError
from bulkhead.projects.inspection.describe import describe
from bulkhead.projects.inspection.files import VOLUMES_TEXT
from bulkhead.projects.inspection.run import FILE, files_for, operate
from bulkhead.projects.inspection.text import text_of
from tests.unit.config.test_preflight import World

ROOT = Path(__file__).resolve().parents[3]
MANAGE = 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")\n'
WSGI = MANAGE + "application = get_wsgi_application()\n"
APPS = 'INSTALLED_APPS = ["django.contrib.staticfiles"]\nSTATIC_ROOT = "static"\n'
# The relevant parts of the output of `django-admin startproject`.
STARTED = """
from pathlib import Path
BASE_DIR = Path(__file__).resolve().parent.parent
SECRET_KEY = "django-insecure-1"
DEBUG = True
ALLOWED_HOSTS = []
INSTALLED_APPS = ["django.contrib.admin", "django.contrib.staticfiles"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": BASE_DIR / "db.sqlite3"}}
STATIC_URL = "static/"
"""
HOSTS = "{{ public_hosts | join(',') }}"


def write(root: Path, files: dict[str, str]) -> Path:
    usual = {
        "manage.py": MANAGE,
        "shop/wsgi.py": WSGI,
        "shop/__init__.py": "",
        "requirements.txt": "django\n",
    }
    for name, text in {**usual, **files}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return root


def accepted(text: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """`application` and `application_environment`, which preflight has accepted."""
    data = yaml.safe_load(text)
    world = World()
    world.application.clear()
    world.application.update(data["application"])
    names = data["application"].get("secrets", [])
    world.common["application_secrets"] = secrets.complete({}, "lab", names)["application_secrets"]
    world.common["volumes"] = (
        yaml.safe_load(VOLUMES_TEXT)["volumes"] if "media" in data["application"] else []
    )
    required = {name: "1" for name, value in data["application"]["environment"].items() if value is None}
    world.common["application_environment"] = data["application_environment"] | required
    for host in world.groups["workers"]:
        world.hosts[host]["node_memory_megabytes"] = 4096
        world.hosts[host]["celery_queues"] = shape.queues(data["application"])
    world.groups["caches"] = ["db1"]
    world.application.pop("overlay")  # it is not saved
    assert world.lines() == []
    return data["application"], data["application_environment"]


def inspected(root: Path, files: dict[str, str]) -> tuple[dict[str, Any], dict[str, Any], str]:
    text = text_of(describe(write(root / "shop", files), None, "shop"), "../shop")
    return *accepted(text), text


def test_a_new_project_gets_settings_for_a_cluster(tmp_path: Path) -> None:
    application, varying, text = inspected(tmp_path, {"shop/settings.py": STARTED})
    assert application == {
        "name": "shop",
        "source": "../shop",
        "overlay": "overlay",
        "wsgi": "shop.wsgi:application",
        "environment": {"DJANGO_SETTINGS_MODULE": "bulkhead_settings"},
        "secrets": ["SECRET_KEY"],
        "build": [["python", "manage.py", "collectstatic", "--noinput"]],
        "migrate": ["python", "manage.py", "migrate", "--noinput"],
        "static": {"url": "/static/", "directory": "staticfiles"},
    }
    assert varying == {"ALLOWED_HOSTS": HOSTS}
    manual = (ROOT / "docs/application.md").read_text()
    assert manual.split("```yaml\n")[1].partition("```")[0] == text


def overlay_of(root: Path) -> str:
    return describe(root / "shop", None, "shop").files["overlay/bulkhead_settings.py"]


# Settings, and what the description has for them besides DJANGO_SETTINGS_MODULE.
SETTINGS: dict[str, tuple[str, dict[str, Any]]] = {
    "os.environ": (
        """
        SECRET_KEY = os.environ["SECRET_KEY"]
        DEBUG = os.environ.get("DEBUG", "1") == "1"
        ALLOWED_HOSTS = os.environ.get("HOSTS", "").split()
        DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "HOST": os.environ["DB_HOST"],
            "NAME": os.environ["DB_NAME"], "USER": os.environ["DB_USER"],
            "PASSWORD": os.environ["DB_PASSWORD"]}}
        STRIPE_KEY = os.environ["STRIPE_KEY"]
        """,
        {
            "environment": {"DEBUG": "False"},
            "secrets": ["SECRET_KEY", "STRIPE_KEY"],
            "aliases": {
                "DB_HOST": "DATABASE_HOST",
                "DB_NAME": "DATABASE_NAME",
                "DB_USER": "DATABASE_USER",
                "DB_PASSWORD": "DATABASE_PASSWORD",
            },
            "varying": {"HOSTS": "{{ public_hosts | join(' ') }}", "ALLOWED_HOSTS": HOSTS},
        },
    ),
    "django-environ": (
        """
        env = environ.Env(DEBUG=(bool, False))
        SECRET_KEY = env("DJANGO_SECRET_KEY")
        DEBUG = env("DEBUG")
        ALLOWED_HOSTS = env.list("ALLOWED_HOSTS", default=[])
        DATABASES = {"default": env.db()}
        SITE_URL = env.str("SITE_URL", "http://localhost:8000")
        PAGE_SIZE = env.int("PAGE_SIZE")
        """,
        {
            "environment": {"PAGE_SIZE": None},
            "secrets": ["DJANGO_SECRET_KEY"],
            "varying": {"ALLOWED_HOSTS": HOSTS, "SITE_URL": "https://{{ public_hosts | first }}"},
        },
    ),
    "python-decouple": (
        """
        SECRET_KEY = config("SECRET_KEY")
        DEBUG = config("DEBUG", default=True, cast=bool)
        ALLOWED_HOSTS = config("ALLOWED_HOSTS", cast=Csv())
        DATABASES = {"default": dj_database_url.parse(config("DB_URI"))}
        """,
        {
            "secrets": ["SECRET_KEY"],
            "environment": {"DEBUG": "False"},
            "aliases": {"DB_URI": "DATABASE_URL"},
            "varying": {"ALLOWED_HOSTS": HOSTS},
        },
    ),
    "django-configurations": (
        """
        from configurations import Configuration, values
        class Base(Configuration):
            SECRET_KEY = values.SecretValue()
            DEBUG = values.BooleanValue(False)
            ALLOWED_HOSTS = values.ListValue([])
            DATABASES = values.DatabaseURLValue()
        class Development(Base):
            DEBUG = True
        class Production(Base):
            SECURE_SSL_REDIRECT = True
        """,
        {
            "environment": {"DJANGO_CONFIGURATION": "Production", "DJANGO_DEBUG": "False"},
            "secrets": ["DJANGO_SECRET_KEY"],
            "varying": {"DJANGO_ALLOWED_HOSTS": HOSTS},
        },
    ),
    "pydantic-settings": (
        """
        class Config(BaseSettings):
            model_config = SettingsConfigDict(env_prefix="SHOP_")
            secret_key: str
            database_url: PostgresDsn
            allowed_hosts: list[str] = Field(description="Names")
            workers: int
            title: str = "Shop"
            colours: list[str] = Field(default_factory=list)
        SECRET_KEY = Config().secret_key
        """,
        {
            "environment": {"SHOP_WORKERS": None, "SHOP_DATABASE_URL": None},
            "secrets": ["SECRET_KEY", "SHOP_SECRET_KEY"],
            "varying": {
                "ALLOWED_HOSTS": HOSTS,
                "SHOP_ALLOWED_HOSTS": """["{{ public_hosts | join('", "') }}"]""",
            },
        },
    ),
    "errors for missing variables": (
        """
        SECRET_KEY = os.environ.get("SECRET_KEY")
        DEBUG = os.environ.get("STAGE", "development") != "production"
        ALLOWED_HOSTS = [os.environ["HOST"]]
        DATABASE_URL = os.environ.get("DATABASE_URL")
        DATABASES = {"default": dj_database_url.parse(DATABASE_URL)}
        CLIENT_HOSTS = os.environ.get("CLIENT_HOSTS")
        if not CLIENT_HOSTS:
            raise ImproperlyConfigured("CLIENT_HOSTS is missing")
        """,
        {
            "secrets": ["SECRET_KEY"],
            "environment": {"STAGE": "production", "CLIENT_HOSTS": None},
            "varying": {"HOST": "{{ public_hosts | first }}", "ALLOWED_HOSTS": HOSTS},
        },
    ),
}


@pytest.mark.parametrize("form", SETTINGS)
def test_settings(form: str, tmp_path: Path) -> None:
    lines = SETTINGS[form][0].splitlines()
    application, varying, _ = inspected(
        tmp_path, {"shop/settings.py": "\n".join(line[8:] for line in lines) + "\n" + APPS}
    )
    environment = application["environment"]
    assert environment.pop("DJANGO_SETTINGS_MODULE") == "bulkhead_settings"
    actual = {
        "environment": environment,
        "secrets": application["secrets"],
        "aliases": application.get("aliases", {}),
        "varying": varying,
    }
    assert {name: value for name, value in actual.items() if value} == SETTINGS[form][1]


def test_settings_package_uses_its_production_module(tmp_path: Path) -> None:
    application, varying, _ = inspected(
        tmp_path,
        {
            "shop/settings/__init__.py": "",
            "shop/settings/base.py": STARTED + 'STATIC_ROOT = BASE_DIR.parent / "static"\n',
            "shop/settings/dev.py": "from .base import *\n",
            "shop/settings/production.py": "from .base import *\nDEBUG = False\nALLOWED_HOSTS = ['*']\n"
            'SECRET_KEY = os.environ["KEY"]\nDATABASES["default"] = dj_database_url.config()\n',
        },
    )
    assert "from shop.settings.production import *" in overlay_of(tmp_path)
    assert application["secrets"] == ["KEY"]
    assert application["build"] == [["python", "manage.py", "collectstatic", "--noinput"]]
    assert application["static"] == {"url": "/static/", "directory": "static"}
    assert varying == {"ALLOWED_HOSTS": HOSTS}


def test_committed_manifest_is_not_collected_again(tmp_path: Path) -> None:
    files = {"shop/settings.py": 'STATIC_ROOT = "static"', "static/staticfiles.json": "{}"}
    application, _, _ = inspected(tmp_path, files)
    assert (application["static"]["directory"], application.get("build")) == ("static", None)


def test_celery_with_its_scheduler(tmp_path: Path) -> None:
    application, _, _ = inspected(
        tmp_path,
        {
            "shop/celery.py": 'app = Celery("shop")\napp.conf.beat_schedule = {}\n',
            "shop/settings.py": 'CELERY_BROKER_URL = os.environ["RABBIT_URL"]\n'
            'CELERY_TASK_ROUTES = {"shop.mail": {"queue": "mail"}}\n'
            'CACHES = {"default": {"LOCATION": os.environ.get("REDIS_URL", "redis://localhost")}}\n',
        },
    )
    assert application["celery"] == "shop.celery:app"
    assert application["queues"] == {"celery": {}, "mail": {}}
    assert application["aliases"] == {"RABBIT_URL": "CELERY_BROKER_URL", "REDIS_URL": "CACHE_URL"}
    assert application["cache"] is True
    beat = ["celery", "--app", "shop.celery:app", "beat"]
    assert application["processes"] == {"beat": {"command": beat, "single": True}}


READS = f'{APPS}SECRET_KEY = os.environ["KEY"]\nALLOWED_HOSTS = ["*"]\nDATABASES = {{"default": env.db()}}\n'


def test_settings_that_require_the_postgres_scheme(tmp_path: Path) -> None:
    settings = (
        f'{READS}if os.environ["DATABASE_URL"].startswith("postgres://"):\n    INSTALLED_APPS += ["pg"]\n'
    )
    application, _, _ = inspected(tmp_path, {"shop/settings.py": settings})
    assert application["overlay"] == "overlay"
    module = overlay_of(tmp_path)
    assert module.index('.replace("postgresql:", "postgres:", 1)') < module.index("import *")


def test_file_based_task_queue_moves_to_valkey_and_keeps_its_consumer(tmp_path: Path) -> None:
    files = {
        "shop/settings.py": f'{READS}HUEY = {{"huey_class": "huey.SqliteHuey", "filename": "tasks.db"}}\n',
        "Procfile": "tasks: python manage.py run_huey\n",
    }
    application, _, _ = inspected(tmp_path, files)
    assert application["job_queue"]
    assert application["processes"]["tasks"]["command"][-1] == "run_huey"


CELERY = {"shop/celery.py": 'app = Celery("shop")\n'}
COMPOSE = """
services:
  redis: {image: redis, command: redis-server --save ""}
  setup: {build: ., command: python manage.py loaddata demo}
  tasks: {build: ., command: [python, manage.py, db_worker]}
  celery:
    build: .
    command: >
      sh -c "./wait.sh && celery -A shop worker --queues=pdf.large -B"
"""


def test_every_queue_that_the_project_starts(tmp_path: Path) -> None:
    application, _, text = inspected(
        tmp_path,
        {
            **CELERY,
            "shop/settings.py": 'CELERY_TASK_DEFAULT_QUEUE = "shop-default"\n',
            "Procfile": "worker: celery -A shop worker -Q mail,reports\nmore: celery worker -Q $QUEUES\n",
            "deploy/supervisor.conf": "[program:x]\ncommand=/opt/bin/celery -A shop worker\n  -Qimports\n",
            "compose.yaml": COMPOSE,
        },
    )
    assert [*application["queues"]] == ["shop-default", "mail", "reports", "imports", "pdf.large"]
    assert application["processes"] == {
        "beat": {"command": ["celery", "--app", "shop.celery:app", "beat"], "single": True},
        "tasks": {"command": ["python", "manage.py", "db_worker"]},
    }
    assert "queue $QUEUES" in text
    assert "loaddata demo" in text
    assert "redis-server" not in text


@pytest.mark.parametrize(
    ("files", "options"),
    [
        ({"shop/tasks.py": "sender.add_periodic_task(10, tidy.s())"}, []),
        ({"Procfile": "beat: celery -A shop beat -S shop.beat:Own"}, ["--scheduler", "shop.beat:Own"]),
        ({"shop/settings.py": 'INSTALLED_APPS = ["django_celery_beat"]'}, ["--scheduler", "django"]),
    ],
)
def test_celerys_scheduler(tmp_path: Path, files: dict[str, str], options: list[str]) -> None:
    application, _, _ = inspected(tmp_path, {"shop/settings.py": STARTED, **CELERY, **files})
    assert application["processes"]["beat"]["command"][4:] == options


def test_celery_on_redis_gets_rabbitmq_and_a_result_backend(tmp_path: Path) -> None:
    settings = """
REDIS_URL = env("REDIS_URL", default="redis://redis:6379/0")
CELERY_BROKER_URL = CELERY_RESULT_BACKEND = REDIS_URL
CELERY_BROKER_USE_SSL = {"ssl_cert_reqs": 0} if REDIS_URL.startswith("rediss") else None
CACHES = {"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": REDIS_URL}}
"""
    application, _, text = inspected(tmp_path, {**CELERY, "shop/settings.py": settings})
    assert (application["cache"], application["job_queue"]) == (True, True)
    assert application["aliases"] == {"REDIS_URL": "JOB_QUEUE_URL"}
    assert "BROKER_USE_SSL" in overlay_of(tmp_path)
    assert "RabbitMQ instead of Redis" in text


@pytest.mark.parametrize(
    ("settings", "arguments", "needs_valkey"),
    [
        (
            'INSTALLED_APPS = ["django_rq"]\nRQ_QUEUES = {"high": {}, "low": {}}',
            ["rqworker", "--with-scheduler", "high", "low"],
            True,
        ),
        ('INSTALLED_APPS = ["huey.contrib.djhuey"]', ["run_huey"], True),
        ('INSTALLED_APPS = ["django_q"]\nQ_CLUSTER = {"orm": "default"}', ["qcluster"], False),
        (
            'TASKS = {"default": {"BACKEND": "django_tasks.backends.database.DatabaseBackend"}}',
            ["db_worker", "--queue-name", "*"],
            False,
        ),
    ],
)
def test_other_task_queues(tmp_path: Path, settings: str, arguments: list[str], needs_valkey: bool) -> None:
    application, _, _ = inspected(tmp_path, {"shop/settings.py": settings})
    assert [process["command"][2:] for process in application["processes"].values()] == [arguments]
    assert application.get("job_queue", False) == needs_valkey


def test_a_channel_layer_in_memory_is_named(tmp_path: Path) -> None:
    settings = 'CHANNEL_LAYERS = {"default": {"BACKEND": "channels.layers.InMemoryChannelLayer"}}'
    assert "channels-redis" in inspected(tmp_path, {"shop/settings.py": settings})[2]


@pytest.mark.parametrize(
    "root",
    [
        'getattr(config, "STATIC_ROOT", os.path.join(BASE_DIR, "files"))',
        '(Path(os.environ["DATA"]) if "DATA" in os.environ else BASE_DIR.parent) / "files"',
        'conf.get("files", "static")',
        '"/var/www/static"',
    ],
)
def test_a_path_with_an_unknown_part_is_not_guessed(tmp_path: Path, root: str) -> None:
    settings = f'{STARTED}STATIC_ROOT = {root}\nSTATIC_URL = "https://static.example.com/"\n'
    application, _, text = inspected(tmp_path, {"shop/settings.py": settings})
    assert application["static"] == {"url": "/static/", "directory": "staticfiles"}
    assert "https://static.example.com/" in text


@pytest.mark.parametrize(
    "start",
    ["\ufeff", 'NAME = f"{os.environ.get("A", "b")}"\n', "type Names = list[str]\n", "def broken(:\n"],
)
def test_settings_that_this_python_cannot_parse(tmp_path: Path, start: str) -> None:
    application, _, text = inspected(tmp_path, {"shop/settings.py": start + STARTED})
    assert application["static"]["url"] == "/static/"
    assert "DEBUG = False" in overlay_of(tmp_path)
    if "broken" in start:
        assert "shop/settings.py, line 1" in text


def test_an_application_writes_in_its_own_directory(tmp_path: Path) -> None:
    settings = """
BASE_DIR = os.path.dirname(os.path.dirname(__file__))
DATA = os.path.join(BASE_DIR, "var", "data")
QUEUE = {"name": "jobs", "filename": os.path.join(DATA, "jobs.sqlite3")}
LOGGING = {"handlers": {"file": {"filename": BASE_DIR + "/logs/shop.log"}, "root": {"filename": "shop.log"}}}
DATABASES = {"default": {"NAME": BASE_DIR + "/shop/samples.db"}}
MEDIA_ROOT = os.path.join(BASE_DIR, "shop/media")
"""
    application, _, _ = inspected(
        tmp_path, {"shop/settings.py": settings, "logs/.gitignore": "*", "var/README": ""}
    )
    assert application["writable"] == ["logs", "var/data"]
    assert application["media"] == {"volume": "uploads"}


def manifest(*scripts: str, **more: Any) -> str:
    return json.dumps({"scripts": dict.fromkeys(scripts, "x"), **more})


@pytest.mark.parametrize(
    ("files", "frontends"),
    [
        (
            {"ui/package.json": manifest("dev", "build"), "docs/package.json": manifest("build")},
            [{"directory": "ui"}],
        ),
        (
            {"package.json": manifest("build:css", "build:js", "build:watch"), ".nvmrc": "v20.11.0"},
            [{"directory": ".", "scripts": ["build:css", "build:js"], "node": "20"}],
        ),
        (
            {
                "package.json": manifest("build", "assets"),
                "Dockerfile": "RUN yarn install && \\\n yarn assets",
            },
            [{"directory": ".", "scripts": ["assets"]}],
        ),
        (
            {"package.json": manifest("build", workspaces=["web"]), "web/package.json": manifest("build")},
            [{"directory": "."}],
        ),
        (
            {
                "package.json": manifest(engines={"node": ">=28"}),
                "shop/settings.py": f'{STARTED}STATICFILES_DIRS = [BASE_DIR / "node_modules"]',
            },
            [{"directory": ".", "scripts": [], "node": "28"}],
        ),
        ({"package.json": manifest("lint")}, None),
    ],
)
def test_front_ends(tmp_path: Path, files: dict[str, str], frontends: Any) -> None:
    application, _, _ = inspected(tmp_path, {"shop/settings.py": STARTED, **files})
    assert application.get("frontends") == frontends


def test_a_front_end_beside_the_project_is_part_of_the_release(tmp_path: Path) -> None:
    settings = f'{STARTED}STATICFILES_DIRS = [BASE_DIR.parent / "frontend/dist"]'
    write(tmp_path / "all/backend", {"shop/settings.py": settings})
    (tmp_path / "all/frontend").mkdir()
    (tmp_path / "all/frontend/package.json").write_text(manifest("build"))
    description = describe(tmp_path / "all", None, "all")
    application, _ = accepted(text_of(description, "../all"))
    assert "directory" not in application
    assert application["frontends"] == [{"directory": "frontend"}]
    assert application["requirements"] == "backend/requirements.txt"
    assert application["environment"]["PYTHONPATH"] == "backend"
    assert application["static"]["directory"] == "staticfiles"
    assert '"../staticfiles"' in description.files["overlay/backend/bulkhead_settings.py"]


@pytest.mark.parametrize(
    ("files", "python"),
    [
        ({"pyproject.toml": '[project]\nrequires-python = "==3.14.*"'}, "3.14"),
        ({"pyproject.toml": '[project]\nrequires-python = ">=3.10"'}, None),
        ({"pyproject.toml": '[tool.poetry.dependencies]\npython = "~3.11.4"'}, "3.11"),
        ({".python-version": "3.12.4\n"}, "3.12"),
        ({".python-version": "3.12\n", "pyproject.toml": '[project]\nrequires-python = ">=3.13"'}, None),
        ({"runtime.txt": "python-3.10.2\n"}, "3.11"),
        ({"Dockerfile": "FROM python:3.12-slim\n"}, "3.12"),
    ],
)
def test_the_projects_python(tmp_path: Path, files: dict[str, str], python: str | None) -> None:
    application, _, text = inspected(tmp_path, {"shop/settings.py": STARTED, **files})
    assert application.get("python") == python
    assert ("asks for 3.10" in text) == ("runtime.txt" in files)


def test_channels_need_asgi(tmp_path: Path) -> None:
    application, _, _ = inspected(
        tmp_path,
        {
            "shop/settings.py": 'INSTALLED_APPS = ["daphne", "shop"]\n',
            "shop/asgi.py": "application = ProtocolTypeRouter({})\n",
        },
    )
    assert application["asgi"] == "shop.asgi:application"
    assert "wsgi" not in application


def test_a_procfile_and_other_services(tmp_path: Path) -> None:
    application, _, text = inspected(
        tmp_path,
        {
            "shop/settings.py": STARTED,
            "Procfile": """\
web: gunicorn shop.wsgi
release: python manage.py migrate && python manage.py createcachetable
worker: QUEUE=mail python manage.py rqworker high
mail: python manage.py mail --port $PORT
css: make watch-css
x: LANG=C python x.py
clock: python manage.py work --name o'clock
""",
            "contrib/shop.service": "[Service]\nExecStart=/opt/shop/bin/python /opt/shop/manage.py follow\n",
        },
    )
    assert application["processes"] == {
        "worker": {"command": ["env", "QUEUE=mail", "python", "manage.py", "rqworker", "high"]},
        "x": {"command": ["env", "LANG=C", "python", "x.py"], "single": True},
        "follow": {"command": ["python", "manage.py", "follow"], "single": True},
    }
    assert "# Not in `processes`, because it needs a shell: python manage.py mail --port $PORT" in text
    assert "make watch-css" in text
    assert "o'clock" in text
    assert (
        application["migrate"][2] == "python manage.py migrate --noinput && python manage.py createcachetable"
    )


@pytest.mark.parametrize(
    ("files", "requirements", "packages"),
    [
        ({"uv.lock": '[[package]]\nname = "python-magic"\n'}, None, ["libmagic1t64"]),
        ({"poetry.lock": '[[package]]\nname = "django"\n'}, None, None),
        (
            {
                "requirements/base.txt": "django\n",
                "requirements/production.txt": "-r base.txt\nweasyprint==1\n",
            },
            "requirements/production.txt",
            ["libpangoft2-1.0-0", "libharfbuzz-subset0"],
        ),
        ({"Pipfile.lock": "{}"}, None, None),
        ({"pyproject.toml": '[project]\ndependencies = ["python_magic>=0.4"]'}, None, ["libmagic1t64"]),
        (
            {"requirements-prod.txt": "-r ldap.txt", "ldap.txt": "python-ldap"},
            "requirements-prod.txt",
            ["libldap2"],
        ),
        ({"pyproject.toml": "# dependencies\n[dependency-groups]\ndev = []"}, None, None),
    ],
)
def test_packages(
    files: dict[str, str], requirements: str | None, packages: list[str] | None, tmp_path: Path
) -> None:
    root = write(tmp_path / "shop", {"shop/settings.py": STARTED, **files})
    (root / "requirements.txt").unlink()
    text = text_of(describe(root, None, "shop"), "../shop")
    application, _ = accepted(text)
    assert application.get("requirements") == requirements
    assert application.get("packages") == packages
    assert ("pipenv requirements > requirements.txt" in text) == ("Pipfile.lock" in files)
    assert ("--group dev >" in text) == ("groups" in files.get("pyproject.toml", ""))


def test_a_project_in_a_larger_repository(tmp_path: Path) -> None:
    write(tmp_path / "all/apps/shop", {"shop/settings.py": STARTED})
    write(tmp_path / "all/web", {"web.js": ""})
    (tmp_path / "all/web/manage.py").unlink()
    application, _ = accepted(text_of(describe(tmp_path / "all", None, "all"), "../all"))
    assert (application["name"], application["directory"]) == ("shop", "apps/shop")
    write(tmp_path / "all/apps/blog", {"shop/settings.py": STARTED})
    with pytest.raises(SettingsError, match="several projects: apps/blog/manage"):
        describe(tmp_path / "all", None, "all")
    application, _ = accepted(text_of(describe(tmp_path / "all", "apps/blog", "all"), "../all"))
    assert (application["name"], application["directory"]) == ("blog", "apps/blog")


def test_manage_in_a_directory_below_the_packages(tmp_path: Path) -> None:
    files = {
        "src/manage.py": MANAGE,
        "src/shop/wsgi.py": WSGI,
        "src/shop/settings.py": STARTED,
        "uv.lock": "#",
    }
    root = write(tmp_path / "shop", files)
    (root / "manage.py").unlink()
    application, _ = accepted(text_of(describe(root, None, "shop"), "../shop"))
    assert application["environment"]["PYTHONPATH"] == "src"
    assert application["migrate"] == ["python", "src/manage.py", "migrate", "--noinput"]


@pytest.mark.parametrize("name", ["hello", "forge"])
def test_the_examples(name: str) -> None:
    """As their authors describe them."""
    application, varying = accepted(
        text_of(describe(ROOT / "examples" / name, None, name), f"examples/{name}")
    )
    file = (
        "examples/hello/inventory/group_vars/all" if name == "hello" else "inventories/shared/group_vars/all"
    )
    own = yaml.safe_load((ROOT / file / "application.yml").read_text())
    for field in ("name", "source", "wsgi", "celery"):
        assert application[field] == own["application"][field]
    assert application["secrets"] == ["DJANGO_SECRET_KEY"]
    assert varying.items() <= own["application_environment"].items()


@pytest.mark.parametrize(
    "settings",
    [
        "\0",
        "def broken(:\n",
        "from .settings import *\n",
        "A = B\nB = A\nSECRET_KEY = A\n",
        "x = " + "(" * 500,
    ],
)
def test_empty_or_invalid_settings(settings: str, tmp_path: Path) -> None:
    inspected(tmp_path, {"shop/settings.py": settings})
    assert "from shop.settings import *" in overlay_of(tmp_path)


def test_links_out_of_the_project_are_not_read(tmp_path: Path) -> None:
    root = write(tmp_path / "shop", {"shop/settings.py": STARTED})
    (tmp_path / "Procfile").write_text("other: python other.py\n")
    (root / "Procfile").symlink_to(tmp_path / "Procfile")
    assert "other.py" not in text_of(describe(root, None, "shop"), "../shop")


@pytest.mark.parametrize(("exchange", "is_refused"), [("events", True), ("shop.a", False), ("celery", False)])
def test_exchange_that_the_brokers_refuse_is_reported(
    tmp_path: Path, exchange: str, is_refused: bool
) -> None:
    celery = f'app = Celery("shop")\nEXCHANGE = Exchange("{exchange}")\n'
    root = write(tmp_path / "shop", {"shop/settings.py": STARTED, "shop/celery.py": celery})
    assert any("exchange" in remark for remark in describe(root, None, "shop").remarks) is is_refused


def test_description_is_saved_in_a_project_without_an_application(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    source = write(tmp_path / "shop", {"shop/settings.py": STARTED})
    cluster = tmp_path / "cluster"
    monkeypatch.setenv("BULKHEAD_PROJECT", str(cluster))
    operate(str(source))
    printed = capsys.readouterr()
    assert (cluster / FILE).read_text() == printed.out
    assert (cluster / "inventories/shared/hosts.yml").exists()  # Ansible reads no directory without hosts
    assert accepted(printed.out)[0]["source"] == "../shop"
    assert "bulkhead lab.up" in printed.err

    (cluster / FILE).write_text("application: {}\n")
    operate(str(source))
    assert (cluster / FILE).read_text() == "application: {}\n"
    assert "was not changed" in capsys.readouterr().err

    monkeypatch.setenv("BULKHEAD_PROJECT", str(source))
    operate(str(source))
    assert not (source / "inventories").exists()
    assert "mkdir ../cluster" in capsys.readouterr().err


def test_a_git_url(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    source = write(tmp_path / "shop", {"shop/settings.py": STARTED})
    author = ["-c", "user.name=Ada", "-c", "user.email=ada@example.org"]
    for arguments in (
        ["init", "--quiet", "-b", "main"],
        ["add", "."],
        [*author, "commit", "--quiet", "-m", "Start"],
    ):
        subprocess.run(["git", "-C", source, *arguments], check=True)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path / "cluster"))
    operate(f"file://{source}", ref="main")
    application, _ = accepted(capsys.readouterr().out)
    assert (application["name"], application["source"], application["ref"]) == (
        "shop",
        f"file://{source}",
        "main",
    )
    with pytest.raises(SettingsError, match="no branch, tag or commit 'mian'"):
        operate(f"file://{source}", ref="mian")
    with pytest.raises(SettingsError, match="--ref is for Git URLs"):
        operate(str(source), ref="main")


@pytest.mark.parametrize(("name", "problem"), [("nowhere", "not a directory"), ("", "no manage.py")])
def test_directory_without_a_project_is_refused(name: str, problem: str, tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=problem):
        operate(str(tmp_path / name))


def test_settings_that_are_nested_too_deeply(tmp_path: Path) -> None:
    settings = "ALLOWED_HOSTS = " + " + ".join(['[os.environ["HOST"]]'] * 900)
    with pytest.raises(SettingsError, match="nested too deeply"):
        operate(str(write(tmp_path / "shop", {"shop/settings.py": settings})))


@pytest.mark.parametrize(
    ("host", "is_kept"),
    [
        ('f".{DOMAIN}"', True),
        ('"." + DOMAIN', True),
        ('".shop.example.org"', True),
        ('".herokuapp.com"', False),
    ],
)
def test_subdomains_of_the_sites_own_name_stay_allowed(host, is_kept, tmp_path):
    settings = f'import os\nDOMAIN = os.environ["DOMAIN"]\nALLOWED_HOSTS = [{host}]\n'
    *_, text = inspected(tmp_path, {"shop/settings.py": settings})
    assert ("*.DOMAIN" in text, "ALLOWED_HOSTS.append" in overlay_of(tmp_path)) == (is_kept, is_kept)


def test_manifests_of_other_platforms_are_named(tmp_path: Path) -> None:
    manifests = {"fly.toml": "", "config/deploy.yml": "", "mobile/app.json": "{}"}
    *_, text = inspected(tmp_path, {"shop/settings.py": STARTED, **manifests})
    assert [name for name in manifests if f"# {name} " in text] == ["fly.toml", "config/deploy.yml"]


def test_time_limits_and_steps_of_the_old_platform_are_kept_or_named(tmp_path):
    compose = """
services:
  web:
    command: sh -c "python manage.py migrate && python manage.py sync_plans && gunicorn shop.wsgi -t 300"
    environment: {SIGNUP_OPEN: "0", UNUSED: "1"}
  ledger: {command: celery -A shop worker -Q ledger --concurrency 1 --time-limit 7200}
"""
    files = {
        "shop/settings.py": 'import os\nSIGNUP = os.getenv("SIGNUP_OPEN", "1")\nCELERY_TASK_TIME_LIMIT = 900',
        "shop/celery.py": 'app = Celery("shop")',
        "compose.prod.yaml": compose,
        "Dockerfile": "RUN chown -R node /node_modules /app\n",
    }
    application, _, text = inspected(tmp_path, files)
    assert application["pools"]["web"]["timeout_seconds"] == 300
    limits = {name: queue["soft_time_limit_seconds"] for name, queue in application["queues"].items()}
    assert limits == {"celery": 900, "ledger": 7200}
    assert all(part in text for part in ("sync_plans", "sets SIGNUP_OPEN.", "ledger ran one task"))
    assert "node" not in text.lower()


def test_management_command_does_not_rule_out_the_object_store(tmp_path):
    files = {
        "shop/settings.py": 'MEDIA_ROOT = "m"',
        "shop/management/commands/seed.py": "settings.MEDIA_ROOT",
    }
    application, _, text = inspected(tmp_path, files)
    assert application["media"] == {"volume": "uploads"}
    assert "seed.py:1" in text


def test_member_of_a_workspace_is_described_from_its_root(tmp_path):
    lock = '[[package]]\nname = "store"\nsource = {virtual = "apps/store"}\n'
    write(
        tmp_path / "mono/apps/store", {"shop/settings.py": "", "pyproject.toml": "[project]\nname = 'store'"}
    )
    (tmp_path / "mono/uv.lock").write_text(lock)
    application = yaml.safe_load(files_for(tmp_path, str(tmp_path / "mono/apps/store"))[FILE])["application"]
    assert (application["source"], application["directory"]) == ("mono", "apps/store")
