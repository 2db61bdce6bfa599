"""Generates the project in a scenario's state directory, with the description and overlay of `bulkhead new`.

With --cache, Django's cache is Redis. With --add, it copies directories over the project, and the scenario
supplies the description and the production settings.
"""

import argparse
import shutil
import subprocess
from pathlib import Path

from bulkhead.config.places import project
from bulkhead.projects.inspection import run as inspection
from tests.lab_operator import STATE
from tests.sources import write

FILES, SOURCE = Path(__file__).with_name("files"), STATE / "journal"
SETTINGS = """
INSTALLED_APPS += ["entries"]
LOGIN_REDIRECT_URL = "/"
MEDIA_ROOT = BASE_DIR / "media"
MEDIA_URL = "/media/"
"""
CACHE = """
CACHES = {
    "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": "redis://localhost"}
}
"""
NO_CACHE = 'CACHES = {"default": {"BACKEND": "django.core.cache.backends.dummy.DummyCache"}}\n'


def append(name: str, text: str) -> None:
    with (SOURCE / name).open("a") as file:
        file.write(text)


def describe() -> None:
    files = inspection.files_for(project(), str(SOURCE))
    # The checkout is the project of all scenarios, so the overlay cannot be at its root.
    overlay = STATE.relative_to(project()) / "overlay"
    description = files.pop(inspection.FILE).replace("overlay: overlay", f"overlay: {overlay}")
    write(STATE, {**files, "inventory/group_vars/all/application.yml": description})


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--cache", action="store_true")
parser.add_argument("--add", nargs="+", default=[], metavar="DIRECTORY", help="relative to the checkout")
options = parser.parse_args()

shutil.rmtree(SOURCE, ignore_errors=True)
django = ["uv", "tool", "run", "--quiet", "--constraints", FILES / "requirements.txt", "--from", "django"]
subprocess.run([*django, "django-admin", "startproject", SOURCE.name], cwd=STATE, check=True)
shutil.copytree(FILES, SOURCE, dirs_exist_ok=True)
append("journal/settings.py", SETTINGS)
if options.cache:
    append("journal/settings.py", CACHE)
    append("requirements.txt", "redis~=6.4.0\n")
else:  # these hosts have no Valkey, which the overlay would use instead of Django's default
    append("journal/settings.py", NO_CACHE)

for directory in options.add:
    shutil.copytree(project() / directory, SOURCE, dirs_exist_ok=True)
if not options.add:
    describe()
