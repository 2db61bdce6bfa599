"""What `app.inspect` takes from a project's deployment files, and how it explains its choices."""

import subprocess

import pytest
import yaml

from bulkhead.projects.inspection.describe import describe
from bulkhead.projects.inspection.text import text_of
from tests.unit.config.test_inspection import write

APPS = "INSTALLED_APPS = []\n"


def draft(tmp_path, files):
    text = text_of(describe(write(tmp_path / "shop", files), None, "shop"), "../shop")
    return yaml.safe_load(text)["application"], text.replace("\n#   ", " ")


def wsgi(module, before=""):
    return (
        f'{before}\nos.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.conf{module}")\napplication = 1\n'
    )


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"shop/wsgi.py": wsgi(""), "Dockerfile": "ENV DJANGO_SETTINGS_MODULE=shop.conf.main"}, "main"),
        ({"shop/wsgi.py": wsgi(".dev"), "shop/conf/heroku.py": APPS}, "heroku"),
        ({"shop/wsgi.py": wsgi(".main", '# os.environ["DJANGO_SETTINGS_MODULE"] = "shop.conf"')}, "main"),
        ({"shop/wsgi.py": wsgi(".dev"), "ci.sh": "env -u DJANGO_SETTINGS_MODULE shop-admin"}, "dev"),
    ],
)
def test_settings_module_is_named(tmp_path, files, expected):
    modules = {f"shop/conf/{name}.py": APPS for name in ("__init__", "dev", "main")}
    _, text = draft(tmp_path, {"manage.py": "", "shop/__init__.py": "", **modules, **files})
    assert f"The settings are shop.conf.{expected}," in text
    assert ("DEVELOPMENT" in text) == (expected == "dev")


def test_jobs_steps_and_packages_are_kept_or_named(tmp_path):
    files = {
        "shop/settings.py": APPS + 'CRONJOBS = [("1 * * * *", "shop.jobs.digest")]',
        "deploy/crontab": "# m h\n*/5 * * * * app python /app/manage.py send_mail --all >> log 2>&1\n",
        "app.json": '{"cron": [{"command": "python manage.py clearsessions", "schedule": "@daily"}]}',
        "Dockerfile": "RUN apt-get install -y gcc ffmpeg \\\n libvips42\n"
        'RUN echo "0 3 * * * python manage.py prune" > /etc/cron.d/prune\n',
        "entrypoint.sh": "python manage.py migrate\npython manage.py create_roles\n",
    }
    application, text = draft(tmp_path, files)
    assert {timer["cron"]: timer["command"][2:] for timer in application["timers"].values()} == {
        "*/5 * * * *": ["send_mail", "--all"],
        "0 0 * * *": ["clearsessions"],
        "0 3 * * *": ["prune"],
    }
    assert application["packages"] == ["ffmpeg"]
    assert all(name in text for name in ("shop.jobs.digest", "libvips42", "create_roles"))
    assert "`build`" not in text


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("open(user.avatar.path)", True),
        ('{"X-Accel-Redirect": name}', True),
        ("request.path, user.avatar.url", False),
    ],
)
def test_code_that_needs_a_directory_keeps_a_volume(tmp_path, code, expected):
    files = {"shop/settings.py": APPS + "MEDIA_ROOT = 'm'", "shop/models.py": "avatar = models.ImageField()"}
    application, text = draft(tmp_path, {**files, "shop/views.py": code})
    assert ("needs_directory" in application["media"]) == ("shop/views.py:1" in text) == expected


def test_ignored_settings_do_not_shape_the_description(tmp_path):
    subprocess.run(["git", "init", "--quiet", tmp_path / "shop"], check=True)
    files = {"shop/settings.py": APPS + "from .mine import *", "shop/mine.py": "MEDIA_ROOT = 'm'"}
    assert "media" not in draft(tmp_path, {**files, ".gitignore": "mine.py"})[0]


def test_script_of_the_web_process_is_read_for_steps(tmp_path):
    script = "python manage.py showmigrations\npython manage.py sync-plans\ngunicorn shop.wsgi\n"
    _, text = draft(tmp_path, {"shop/settings.py": APPS, "Procfile": "web: bash bin/web", "bin/web": script})
    assert "bin/web also runs sync-plans." in text
    assert "`processes`" not in text


def test_background_command_of_a_script_is_no_step_of_migrate(tmp_path):
    script = "./manage.py seed && ./manage.py index\n./manage.py sendalerts --loop &\ngunicorn shop.wsgi\n"
    _, text = draft(tmp_path, {"shop/settings.py": APPS, "docker/run.sh": script})
    assert "seed, index. Add those that you need to `migrate`" in text
    assert "sendalerts. Add those that you need to `processes`" in text


def test_entry_point_belongs_to_the_chosen_settings(tmp_path):
    files = {
        "Dockerfile": "ENV DJANGO_SETTINGS_MODULE=shop.conf",
        "shop/conf.py": APPS,
        "shop/wsgi.py": "application = 1",
        "sample/wsgi.py": "application = 1",
    }
    assert draft(tmp_path, files)[0]["wsgi"] == "shop.wsgi:application"


def test_second_list_of_packages_is_named(tmp_path):
    files = {
        "shop/settings.py": APPS,
        "pyproject.toml": '[project]\nname = "shop"\ndependencies = ["django"]\n',
        "deploy/more.txt": "whitenoise",
        "Dockerfile": "RUN uv pip install -r /opt/shop/deploy/more.txt",
    }
    (write(tmp_path, files) / "requirements.txt").unlink()
    assert "deploy/more.txt" in text_of(describe(tmp_path, None, "shop"), "../shop")
