"""Libraries of applications read the URLs that Bulkhead derives. They only parse them: nothing connects."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from bulkhead.config.description.derived_settings import derived_settings
from tests.unit.config.test_derived_settings import BROKER, CACHE, DATABASE

PASSWORD = "p;a%s/w@o:r d?#&+=é$€'\"\\"  # every character that is special in a URL
LIBRARIES = (
    "dj-database-url==3.0.1",
    "django==5.2.19",
    "django-environ==0.12.0",
    "kombu==5.7.0",
    "redis==6.4.0",
)
PARSE = """
import json, sys
import dj_database_url, environ, kombu, redis
urls = json.load(sys.stdin)
cache = environ.Env.cache_url_config(urls["CACHE_URL"])
broker = kombu.Connection(urls["CELERY_BROKER_URL"])
print(json.dumps({
    "databases": [
        dj_database_url.parse(urls["DATABASE_URL"]),
        environ.Env.db_url_config(urls["DATABASE_URL"]),
    ],
    "cache": [cache["BACKEND"], redis.ConnectionPool.from_url(cache["LOCATION"]).connection_kwargs],
    "broker": [broker.hostname, broker.port, broker.password, broker.virtual_host, len(broker.alt)],
}))
"""


@pytest.mark.real_programs
def test_libraries_find_the_server_and_the_password() -> None:
    secrets = {"DATABASE_PASSWORD": PASSWORD, "BROKER_PASSWORD": PASSWORD}
    urls = derived_settings({**DATABASE, **BROKER}, secrets, {}, cache={**CACHE, "password": PASSWORD})
    uv = [Path(sys.executable).with_name("uv"), "run", "--quiet", "--no-project", "--python", sys.executable]
    packages = [word for library in LIBRARIES for word in ("--with", library)]
    result = subprocess.run(
        [*uv, *packages, "python", "-c", PARSE],
        input=json.dumps(urls),
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    parsed = json.loads(result.stdout)
    for database in parsed["databases"]:
        assert database["ENGINE"] == "django.db.backends.postgresql"
        assert (database["HOST"], database["PORT"], database["NAME"]) == ("192.0.2.102", 5432, "shop")
        assert (database["USER"], database["PASSWORD"]) == ("shop", PASSWORD)
        assert database["OPTIONS"] == {"sslmode": "verify-full", "sslrootcert": "/etc/bulkhead/pki/ca.crt"}
    assert parsed["broker"] == ["192.0.2.102", 5671, PASSWORD, "shop", 2]
    backend, cache = parsed["cache"]
    assert backend == "django.core.cache.backends.redis.RedisCache"
    assert (cache["host"], cache["port"], cache["username"], cache["password"]) == (
        "192.0.2.102",
        6379,
        "shop",
        PASSWORD,
    )
