"""The description of an application (group_vars `application`), from which every tier derives its part.

The models check single values; bulkhead/preflight/ checks values against each other. The field tables in
docs/fields.md are generated from here.
"""

from typing import Annotated, Any, Literal

from pydantic import Field, ValidationError, field_validator, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config.capacity.sizes import Nodes, unknown
from bulkhead.config.description.checks import Checks
from bulkhead.config.description.defaults import completed
from bulkhead.config.description.files import FilesDirectory, Media, Static
from bulkhead.config.description.forms import (
    Collation,
    Command,
    ExtensionName,
    GitRef,
    PackageName,
    ProjectPath,
    PythonVersion,
    QueueName,
    RelativePath,
    Source,
    UrlPath,
    VariableName,
    VariableValue,
    WsgiEntry,
)
from bulkhead.config.description.frontends import Frontend
from bulkhead.config.description.pools import HttpPool, Pool, Ssh, TcpPool, one_pool
from bulkhead.config.description.processes import Process, Timer
from bulkhead.config.description.queues import Queue, Schedule
from bulkhead.config.footprint import Footprint
from bulkhead.config.problem import Origin, Problem, origin_unknown
from bulkhead.config.schema import Model, Name, NonNegative, plain, problems_of

# Sections whose entries are validated individually.
BY_NAME = ("pools", "queues", "schedules", "processes", "timers")


class Health(Model):
    live: UrlPath | None = Field(
        None,
        description="Path that returns 200 while the process works, whatever the state of other services.",
    )
    ready: UrlPath | None = Field(
        None,
        description="Path that returns 200 while this host can serve, even if a shared service is down. "
        "Default: the host is ready when it responds to a request.",
    )


class Application(Model):
    """`application`: its source, build, routes and limits."""

    name: Name = Field(
        description="Name of the system user, database, database role and directories; prefix of units."
    )
    slot: NonNegative = Field(0, description="Set by Bulkhead, from the entry in `applications`.")
    source: Source = Field(
        description="Directory of the source, absolute or relative to the project's root, or a Git URL.",
        examples=["../shop"],
    )
    ref: GitRef | None = Field(
        None, description="Branch, tag or commit of a Git URL. Default: the repository's default branch."
    )
    directory: RelativePath | None = Field(
        None, description="Subdirectory of the source that has the project, for example in a monorepo."
    )
    overlay: ProjectPath | None = Field(
        None,
        description="Directory, relative to the project's root, with files that are added to the source. "
        "They replace those of the same path.",
    )
    requirements: RelativePath | None = Field(
        None,
        description="File with the application's packages, relative to the project's directory. Default: the "
        "first of uv.lock, poetry.lock, requirements.txt and pyproject.toml. Extras and groups follow in "
        "brackets: `uv.lock[s3,web]`.",
    )
    python: PythonVersion | None = Field(
        None, description="Version of Python, from 3.11 to 3.15, in quotes. Default: Debian's."
    )
    wsgi: WsgiEntry | None = Field(
        None, description="`module:callable` of WSGI. An application has this, `asgi` or both."
    )
    asgi: WsgiEntry | None = Field(None, description="`module:callable` of ASGI, for pools with `asgi`.")
    celery: WsgiEntry | None = Field(
        None, description="`module:app` that Celery loads. Required if there are queues."
    )
    beat: Command | None = Field(
        None, description="Command of the scheduler on worker hosts. Required if there are schedules."
    )
    environment: dict[VariableName, VariableValue] = Field(
        default_factory=dict,
        description="Settings that are public and the same in all environments. Put numbers in quotes. "
        "`null` marks a [required setting](application.md#required-settings) that has no value yet.",
    )
    secrets: tuple[VariableName, ...] = Field(
        (), description="Names of secret settings. Their values are in `application_secrets`, in the vault."
    )
    supplied_secrets: tuple[VariableName, ...] = Field(
        (),
        description="Those of `secrets` that are never generated, such as API keys.",
    )
    aliases: dict[VariableName, VariableName] = Field(
        default_factory=dict,
        description="Other names for settings that Bulkhead derives: `{DB_PASSWORD: DATABASE_PASSWORD}`.",
    )
    checks: Checks = Field(
        default_factory=lambda: Checks.model_validate({}),
        description="Checks of Django's settings before each deploy.",
    )
    frontends: tuple[Frontend, ...] = Field(
        (), description="Front ends that the builder builds before it runs `build`."
    )
    build: tuple[Command, ...] = Field(
        (), description="Commands that the builder runs once, in the release's environment."
    )
    build_packages: tuple[PackageName, ...] = Field(
        (), description="Debian packages that the builder needs to install packages without wheels."
    )
    migrate: Command | None = Field(
        None, description="Command that runs once per deploy, before the hosts switch."
    )
    after: Command | None = Field(
        None, description="Command that runs once per deploy, after the last host has switched."
    )
    packages: tuple[PackageName, ...] = Field(
        (), description="Debian packages that the application needs on every host that runs it."
    )
    extensions: tuple[ExtensionName, ...] = Field(
        (), description="PostgreSQL extensions that the application's database needs, such as `pg_trgm`."
    )
    collation: Collation = Field(
        "und",
        description="How a new database [sorts text](tuning.md#sort-order): `und` for most languages, a "
        "language tag such as `sv`, or `C` by code point. An existing database keeps its own.",
    )
    pooling: Literal["transaction"] | None = Field(
        None,
        description="`transaction`: requests and tasks share connections to PostgreSQL, and have one only "
        "during a transaction. Default: each thread has its own.",
    )
    hold_reads: bool = Field(
        True,
        description="During a database failover, GET and HEAD requests wait for the new primary, as writes "
        "do. Set it to `false` if the application can read from the standbys.",
    )
    storage: Command | None = Field(
        None, description="Command that lists and moves repositories. Required if volumes have repositories."
    )
    static: Static | None = Field(None, description="Static files that nginx serves on application servers.")
    media: Media | None = Field(None, description="Uploaded files, shared by all servers.")
    writable: tuple[FilesDirectory, ...] = Field(
        (),
        description="Directories of the project that the application writes to. Each host has its own, and "
        "deploys keep them.",
    )
    cache: bool | None = Field(
        None,
        description="Whether the application gets CACHE_URL. Default: if the group `caches` has hosts.",
    )
    job_queue: bool = Field(
        False,
        description="`true`: the group `caches` writes to disk and evicts nothing, and the application gets "
        "JOB_QUEUE_URL, for RQ, Huey or Celery's results.",
    )
    health: Health = Field(
        default_factory=lambda: Health.model_validate({}), description="Paths of the health checks."
    )
    pools: Annotated[dict[Name, Pool], Field(min_length=1)] = Field(
        default_factory=one_pool,
        description="Pools by name. Each has its own processes, limits and queue. Default: one pool, `web`.",
    )
    queues: dict[QueueName, Queue] = Field(
        default_factory=dict, description="Queues of background tasks by name."
    )
    schedules: dict[Name, Schedule] = Field(default_factory=dict, description="Scheduled tasks by name.")
    processes: dict[Name, Process] = Field(
        default_factory=dict, description="Long-running commands on worker hosts, by name."
    )
    timers: dict[Name, Timer] = Field(default_factory=dict, description="Scheduled commands by name.")

    @field_validator("environment", mode="before")
    @classmethod
    def _without_unset(cls, settings: Any) -> Any:
        """An environment may supply those. `own_settings.unset_settings` finds the rest."""
        if not isinstance(settings, dict):
            return settings
        return {name: value for name, value in settings.items() if value is not None}

    @model_validator(mode="before")
    @classmethod
    def _complete(cls, data: Any) -> Any:
        return completed(data)

    @model_validator(mode="after")
    def _has_an_entry_point(self) -> Application:
        if self.wsgi is None and self.asgi is None:
            hint = "Add the entry point, for example: wsgi: mysite.wsgi:application."
            raise PydanticCustomError("form", "must have wsgi or asgi", {"hint": hint})
        return self

    @property
    def footprint(self) -> Footprint:
        return Footprint.of({"name": self.name, "slot": self.slot})

    @property
    def suffix(self) -> str:
        return self.footprint.suffix

    @property
    def links(self) -> dict[str, str]:
        """Directories of a release that are links to writable ones."""
        links = {directory: f"/var/lib/{self.name}/writable/{directory}" for directory in self.writable}
        if self.media and self.media.directory:
            links[self.media.directory] = self.media.root
        return links

    @property
    def http_pools(self) -> dict[str, HttpPool]:
        return {name: pool for name, pool in self.pools.items() if isinstance(pool, HttpPool)}

    @property
    def tcp_pools(self) -> dict[str, TcpPool]:
        return {name: pool for name, pool in self.pools.items() if isinstance(pool, TcpPool)}

    @property
    def ssh_pools(self) -> dict[str, Ssh]:
        """`ssh` of the pools that set it. Preflight allows one."""
        return {name: pool.ssh for name, pool in self.tcp_pools.items() if pool.ssh is not None}


def parse(
    raw: Any, origin: Origin = origin_unknown, nodes: Nodes = unknown
) -> tuple[Application | None, list[Problem]]:
    """The application and its problems. `nodes` returns the hosts that it runs on, for missing sizes.

    Leaves out invalid pools, queues and similar entries, so that the valid ones can still be checked against
    each other. Returns no application if other parts are invalid.
    """
    data = completed(plain(raw), nodes)
    try:
        return Application.model_validate(data), []
    except ValidationError as error:
        details = error.errors()
    problems = problems_of(Application, raw, details, "application", origin)
    broken = {detail["loc"][:2] for detail in details}
    if any(len(part) < 2 or part[0] not in BY_NAME for part in broken):
        return None, problems
    for parent, name in broken:
        del data[parent][name]
    try:
        return Application.model_validate(data), problems
    except ValidationError:
        return None, problems
