"""The variable `previews`, and the settings that their host gets from it (ADR 60)."""

import re
from collections.abc import Mapping, Sequence
from typing import Annotated, Any

from pydantic import BeforeValidator, Field

from bulkhead.config.description import extensions, placeholders
from bulkhead.config.description.application import Application
from bulkhead.config.description.derived_settings import PROVIDED, derived_settings
from bulkhead.config.description.forms import Command, VariableName, VariableValue
from bulkhead.config.schema import Model, Positive, Text, form
from bulkhead.node.preview.slots import HOST_NAME, INSIDE, MAX_SLOTS, PASSWORD, SECRET, Slot

LOGIN_VARIABLE = "previews_password"
PORT = 8450  # on their host, as in the shared inventory
MEDIA_ROOT = f"{INSIDE}/media"

_LABEL = r"[a-z0-9]([a-z0-9-]*[a-z0-9])?"
Domain = Annotated[
    str,
    form(rf"{_LABEL}(\.{_LABEL})+", "a DNS name in lower case, such as previews.example.net", 180),
    BeforeValidator(lambda name: name.removeprefix("*.") if isinstance(name, str) else name),
]


class ProductionData(Model):
    """The project's consent to copy production's data into previews."""

    scrub: Command = Field(
        description="Command of production's release that removes personal data from the copy.",
        examples=["[python, manage.py, scrub]"],
    )
    uploads: bool = Field(False, strict=True, description="`true`: the uploaded files are copied too.")


class Previews(Model):
    """Previews of the first application's branches."""

    domain: Domain = Field(
        description="Each preview gets a name below it.", examples=["previews.example.net"]
    )
    host: Text | None = Field(None, description="The application server that runs them. Default: the first.")
    slots: Annotated[int, Field(strict=True, ge=1, le=MAX_SLOTS)] = Field(
        3, description=f"Previews that can exist at a time, up to {MAX_SLOTS}."
    )
    days: Positive = Field(7, description="A preview is deleted this long after its last `preview.up`.")
    memory_megabytes: Annotated[int, Field(strict=True, ge=256)] = Field(
        512, description="Limit for all processes of a preview, with its PostgreSQL."
    )
    disk_megabytes: Annotated[int, Field(strict=True, ge=512)] = Field(
        2048, description="Size of a new preview's disk, for its releases, database and uploads."
    )
    environment: dict[VariableName, VariableValue] = Field(
        default_factory=dict, description="Settings and secrets that replace those of production."
    )
    secrets: tuple[VariableName, ...] = Field(
        (), description="Those of `application.secrets` and `builder_secrets` that previews get."
    )
    seed: Command | None = Field(None, description="Command that fills an empty database, after `migrate`.")
    production_data: ProductionData | None = Field(
        None, description="With it, previews start with a scrubbed copy of production's data."
    )
    outbound: bool = Field(
        False, strict=True, description="`true`: previews can reach the internet, except its mail servers."
    )


def host_settings(
    previews: Previews,
    application: Application,
    *,
    environment: Mapping[str, Any],
    secrets: Mapping[str, Any],
    builder_secrets: Mapping[str, Any],
    public_hosts: Sequence[str],
    has_cache: bool,
    has_standbys: bool,
) -> dict[str, Any]:
    """What role previews and bulkhead/node/preview need. The keywords are production's values."""
    has_cache = has_cache and application.cache is not False
    own = _own_settings(
        previews, application, {**application.environment, **environment}, secrets, public_hosts
    )
    slots = [Slot(number + 1) for number in range(previews.slots)]
    has_asgi = any(pool.interface == "asgi" for pool in application.http_pools.values())
    links = {directory: f"{INSIDE}/writable/{directory}" for directory in application.writable}
    if application.media and application.media.directory:
        links[application.media.directory] = MEDIA_ROOT
    return {
        **previews.model_dump(mode="json", exclude={"host", "environment", "secrets"}),
        **application.model_dump(mode="json", include={"static", "media"}),
        "application": application.name,
        "migrate": list(application.migrate or ()),
        "links": links,
        "has_cache": has_cache,
        "web": {
            "entry": application.asgi if has_asgi else application.wsgi,
            "worker": "asgi" if has_asgi else "gthread",
            "ready_path": application.health.ready or "",
        },
        "database": {
            "collation": application.collation,
            "extensions": [[name, "public"] for name in application.extensions],
            "search_path": ["public"],
            "libraries": ",".join(name for name in extensions.PRELOADED if name in application.extensions),
            "has_standbys": has_standbys,
        },
        "builder": {
            "secrets": {name: builder_secrets[name] for name in previews.secrets if name in builder_secrets}
        },
        "users": [{"name": slot.user, "number": slot.number, **slot.ports} for slot in slots],
        "environments": [_environment(application, own, slot, has_cache=has_cache) for slot in slots],
    }


def _own_settings(
    previews: Previews,
    application: Application,
    plain: Mapping[str, Any],
    secrets: Mapping[str, Any],
    public_hosts: Sequence[str],
) -> dict[str, str]:
    """Production's plain settings with the preview's name, and substitutes for its secrets."""
    hidden = [str(value) for name, value in secrets.items() if value and name not in previews.secrets]
    # Whole names only: not in a mail address, nor as a part of another name.
    names = "|".join(map(re.escape, sorted(public_hosts, key=len, reverse=True)))
    public = re.compile(rf"(?<![\w.@-])({names})(?![\w.-])")
    values = {
        name: _substitute(name) if _reveals(str(value), hidden) else public.sub(HOST_NAME, str(value))
        for name, value in plain.items()
    }
    for name in application.secrets:
        values[name] = str(secrets[name]) if name in previews.secrets else _substitute(name)
    # Production's own value of such a name would point to production's service.
    return {name: value for name, value in values.items() if name not in PROVIDED} | previews.environment


def _reveals(value: str, secrets: Sequence[str]) -> bool:
    """A template can put a secret into a plain setting. A short one would also match ordinary words."""
    return any(secret == value or (len(secret) >= 8 and secret in value) for secret in secrets)


def _substitute(name: str) -> str:
    is_address = name.endswith((*placeholders.URLS, "_PORT"))
    return placeholders.of_name(name) if is_address else SECRET + name


def _environment(
    application: Application, own: Mapping[str, str], slot: Slot, *, has_cache: bool
) -> dict[str, str]:
    ports = ("DATABASE_PORT", "DATABASE_STANDBY_PORT", "DATABASE_DIRECT_PORT")
    provided = {
        **placeholders.PROVIDED,
        **dict.fromkeys(ports, str(slot.ports["database"])),
        **dict.fromkeys(("DATABASE_NAME", "DATABASE_USER"), application.name),
        "DATABASE_HOST": "127.0.0.1",
        "DATABASE_PASSWORD": PASSWORD,
        "DATABASE_SSLROOTCERT": f"{INSIDE}/etc/server.crt",
        "SSL_CERT_FILE": f"{INSIDE}/etc/ca.crt",
        "CELERY_BROKER_URL": "memory://",  # tasks run in the caller (templates/bulkhead_celery.py)
        "QUEUES": ",".join(application.queues),
        "MEDIA_ROOT": MEDIA_ROOT,
        "NODE_NAME": "preview",
        "BULKHEAD_PREVIEW": HOST_NAME,
    }
    cache = {"address": "127.0.0.1", "port": slot.ports["cache"], "user": "default", "password": PASSWORD}
    derived = derived_settings(
        {**own, **provided},
        {},
        application.aliases,
        cache={**cache, "jobs": application.job_queue} if has_cache else None,
        database_scheme="postgis" if "postgis" in application.extensions else "postgresql",
    )
    return {**own, **provided, **{name: str(value) for name, value in derived.items()}}
