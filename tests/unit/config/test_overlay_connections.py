"""The cache, the site's address and directories, as a real Django loads them with the overlay."""

import pytest

from tests.unit.config.test_overlay import Project
from tests.unit.config.test_overlay import python as python

pytestmark = pytest.mark.real_programs

BACKENDS = "django.core.cache.backends"
REDIS, DATABASE = f"{BACKENDS}.redis.RedisCache", f"{BACKENDS}.db.DatabaseCache"


def cache(backend, location='""'):
    return f'CACHES = {{"default": {{"BACKEND": {backend}, "LOCATION": {location}}}}}\n'


OWN_VARIABLES = cache('os.environ["SHOP_BACKEND"]', 'os.environ["SHOP_PLACE"]')


@pytest.mark.parametrize(
    ("settings", "is_set_up"),
    [
        (OWN_VARIABLES, True),
        (f'if os.getenv("SHOP_BACKEND"):\n    {OWN_VARIABLES}', True),
        (cache(f'os.getenv("SHOP_BACKEND", "{BACKENDS}.locmem.LocMemCache")'), True),
        (cache(repr(DATABASE)) + f'if os.getenv("REDIS_HOST"):\n    {cache(repr(REDIS))}', True),
        (cache(f'"{BACKENDS}.dummy.DummyCache"') + f'if os.getenv("REDIS"):\n    {cache(repr(REDIS))}', True),
        (cache(f'"{BACKENDS}.memcached.PyMemcacheCache"', '"127.0.0.1:11211"'), True),
        (cache(f'"{BACKENDS}.memcached.PyMemcacheCache"', '"cache.shop.net:11211"'), False),
        (cache(repr(DATABASE)), False),
    ],
)
def test_cache_is_connected_or_not_set_up(python, tmp_path, settings, is_set_up):
    project = Project(python, tmp_path, settings, **{"shop/views.py": "import django.core.cache"}).inspect()
    default = project.settings()["CACHES"]["default"]
    assert project.application.get("cache", False) is is_set_up
    assert (default["BACKEND"] == REDIS) is is_set_up
    assert (default["LOCATION"] == project.environment["CACHE_URL"]) is is_set_up


def test_own_redis_client_gets_the_cache(python, tmp_path):
    settings = 'REDIS_URL = os.getenv("SHOP_REDIS", "redis://localhost")'
    project = Project(python, tmp_path, settings, **{"shop/sync.py": "connect(settings.REDIS_URL)"}).inspect()
    assert project.application["cache"]
    assert project.settings()["REDIS_URL"] == project.environment["CACHE_URL"]


@pytest.mark.parametrize(
    ("settings", "address"),
    [
        ('ADDRESS = os.getenv("SITE_URL", "http://upstream.org")', "https://shop.example"),
        ('ADDRESS = os.getenv("DJANGO_PUBLIC_URL")', "https://shop.example"),
        ('ADDRESS = SITE_URL = os.getenv("WHERE", "https://upstream.org/")', "https://shop.example/"),
        ('ADDRESS = os.getenv("SHOP_BASE_URL", "https://www.shop.org")', "https://shop.example"),
        ('ADDRESS = os.getenv("DOMAIN", "example.com")', "shop.example"),
        ('if "SITE_DOMAIN" in os.environ:\n    ADDRESS = os.environ["SITE_DOMAIN"]', "shop.example"),
        ('SITE_URL = {}.get("url", "http://localhost")\nADDRESS = SITE_URL + "/a"', "https://shop.example/a"),
        ('ADDRESS = os.getenv("BASE_URL", "https://api.stripe.com")', "https://api.stripe.com"),
        ('ADDRESS = os.getenv("BASE_URL")', None),
        ('ADDRESS = os.getenv("PUBLIC_URL", "/shop/")', "/shop/"),
        ('ADDRESS = os.getenv("SHORT_SITE_URL")', None),
    ],
)
def test_own_variable_gets_the_sites_address(python, tmp_path, settings, address):
    assert Project(python, tmp_path, settings).inspect().settings()["ADDRESS"] == address


def test_tasks_go_to_the_workers(python, tmp_path):
    settings = 'CELERY_TASK_ALWAYS_EAGER = os.getenv("EAGER", "True") == "True"'
    project = Project(python, tmp_path, settings, **{"shop/celery.py": "app = Celery()"}).inspect()
    assert project.settings()["CELERY_TASK_ALWAYS_EAGER"] is False


@pytest.mark.parametrize(
    ("value", "kind"),
    [('BASE_DIR / "files"', "PosixPath"), ("DATA", "PosixPath"), ('str(BASE_DIR / "files")', "str")],
)
def test_directories_keep_their_type(python, tmp_path, value, kind):
    settings = f'DATA = Path("/data")\nSTATIC_ROOT = {value}\nMEDIA_ROOT = {value}'
    program = (
        "import json, bulkhead_settings as module\n"
        "print(json.dumps([type(path).__name__ for path in (module.STATIC_ROOT, module.MEDIA_ROOT)]))"
    )
    assert Project(python, tmp_path, settings).inspect().run("-c", program) == [kind, kind]


def test_settings_without_debug_are_preferred_to_those_for_development(python, tmp_path):
    files = {
        "manage.py": 'os.environ["DJANGO_SETTINGS_MODULE"] = "conf.local"',
        "shop/wsgi.py": "application = get_wsgi_application()",
        "conf/local.py": "from shop.settings import *",
        "conf/platform.py": "from shop.settings import *\nDEBUG = False\nALLOWED_HOSTS = []",
    }
    project = Project(python, tmp_path, "", **files).inspect()
    assert "from conf.platform import *" in (project.root / "bulkhead_settings.py").read_text()
