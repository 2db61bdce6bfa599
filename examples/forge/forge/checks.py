"""The checks behind /readyz. To add one, write a function and give it a name and a scope."""

import tempfile

from django.conf import settings
from django.contrib.staticfiles.storage import staticfiles_storage
from django.db import DEFAULT_DB_ALIAS, connections

from forge.celery import short_connection
from forge.health import Scope, check
from forge.repositories import volumes

# In a switchover, the load balancers hold new connections for seconds. Then all threads reconnect at once.
SWITCHOVER_SECONDS = 10


@check("runtime directory", Scope.NODE)
def runtime_directory() -> str:
    directory = settings.RUNTIME_DIRECTORY or tempfile.gettempdir()
    with tempfile.TemporaryFile(dir=directory) as file:
        file.write(b"forge")
    return f"{directory} is writable"


@check("static files", Scope.NODE)
def static_files() -> str:
    # Raises if the release was built without collectstatic, in which case every page would fail.
    return staticfiles_storage.url("forge/forge.css")


@check("database", Scope.SHARED)
def database() -> str:
    connection = _database_connection()
    try:
        connection.close_if_unusable_or_obsolete()
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_is_in_recovery()")
            (is_standby,) = cursor.fetchone()
    except Exception:
        connection.close()
        raise
    if is_standby:
        raise RuntimeError("connected to a standby, which takes no writes")
    return "the primary answers"


@check("broker", Scope.SHARED)
def broker() -> str:
    """Pages work without a broker: their jobs wait in the database."""
    global _kept_broker
    if not settings.BROKER_URLS:
        return "no broker is configured: jobs wait in the database"
    connection, _kept_broker = _kept_broker, None  # cached again only if the broker responds
    try:
        if connection is None:
            connection = short_connection()
        # A round trip to the broker. This exchange is built into RabbitMQ.
        connection.default_channel.exchange_declare("amq.topic", "topic", passive=True)
    except Exception:
        if connection is not None:
            connection.collect(socket_timeout=0.1)
        raise
    _kept_broker = connection
    return f"{connection.hostname} answers"


for _volume in volumes.mounted():
    check(f"volume {_volume.id}", Scope.PART)(_volume.probe)


def with_switchover_timeout(config: dict) -> dict:
    """Returns a copy of the database settings whose connect timeout outlasts a switchover."""
    if "connect_timeout" not in config["OPTIONS"]:
        return config
    return {**config, "OPTIONS": {**config["OPTIONS"], "connect_timeout": SWITCHOVER_SECONDS}}


def _database_connection():
    """Returns the check's persistent connection, which saves a TLS and SCRAM handshake on each probe."""
    global _kept_connection
    if _kept_connection is None:
        _kept_connection = connections.create_connection(DEFAULT_DB_ALIAS)
        # It must not fail just before held requests arrive. A check that hangs counts as failed anyway.
        _kept_connection.settings_dict = with_switchover_timeout(_kept_connection.settings_dict)
        _kept_connection.inc_thread_sharing()  # each probe runs in a new thread, one at a time
    return _kept_connection


_kept_connection = None
_kept_broker = None
