"""Pools of an application: processes that serve requests, with their routes and limits."""

from typing import Annotated, Literal

from pydantic import Field, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config.description.forms import Command, HeaderName, HeaderValue, HostName, UrlPath
from bulkhead.config.schema import MemoryMegabytes, Model, NonNegative, Port, Positive


class Header(Model):
    name: HeaderName = Field(description="Name of the request header.")
    value: HeaderValue = Field(description="Exact value of the header.")


class Route(Model):
    """Selects the requests of a pool. A request must match all given conditions."""

    host: HostName | None = Field(None, description="Host name of the request.")
    path: UrlPath | None = Field(
        None,
        description="Start of the request's path. Write `/api/`, not `/api`, to leave out `/apiary`.",
    )
    header: Header | None = Field(None, description="A header and its value.")

    @model_validator(mode="after")
    def _has_a_condition(self) -> Route:
        if self.host is None and self.path is None and self.header is None:
            raise PydanticCustomError("form", "must have a host, a path or a header")
        return self

    def __str__(self) -> str:
        header = f"{self.header.name}: {self.header.value}" if self.header else None
        return " ".join(filter(None, [self.host, self.path, header]))

    @property
    def key(self) -> tuple[str, str, str, str]:
        """Equal for two routes that match the same requests: header names ignore case."""
        header = (self.header.name.lower(), self.header.value) if self.header else ("", "")
        return (self.host or "", self.path or "/", *header)


EVERYTHING = Route.model_validate({"path": "/"})


class _Pool(Model):
    port: Port = Field(
        8001,
        description="Port of the pool's servers on the application servers' internal address. "
        "Default: the first free one from 8001.",
    )
    queue_timeout_seconds: Positive = Field(
        10, description="A request waits this long for a free server, then the client gets 503."
    )
    min_healthy: NonNegative = Field(
        1, description="Operations refuse to leave fewer servers than this in service."
    )


class HttpPool(_Pool):
    """Gunicorn processes behind HTTP routing."""

    kind: Literal["http"] = Field("http", description="`http`: requests are routed by host, path or header.")
    interface: Literal["wsgi", "asgi"] = Field(
        "wsgi",
        description="The entry point that the pool runs: `wsgi` or `asgi` of the application. "
        "Default: `wsgi`, if the application has it.",
    )
    routes: Annotated[tuple[Route, ...], Field(min_length=1)] = Field(
        (EVERYTHING,),
        description="The pool serves requests that match any of these routes. The most specific route wins. "
        "Default: every request.",
        examples=["[{path: /}]"],
    )
    smoke_paths: tuple[UrlPath, ...] = Field(
        (),
        description="Pages that a deploy visits, and requests "
        "from each switched server while the pool has no traffic. "
        "Default: the path of the first route.",
    )
    workers: Positive = Field(
        2,
        description="Gunicorn processes on each application server. Default: 2, and on hosts with over 4 GB "
        "one for each 2 GB.",
    )
    threads: Positive = Field(
        4, description="Threads of each process. Each serves one request and uses one database connection."
    )
    timeout_seconds: Positive = Field(
        30, description="A request that sends nothing for this long is aborted, and the client gets 504."
    )
    server_timeout_seconds: Positive = Field(
        35, description="HAProxy aborts a request if the server sends nothing for this long."
    )
    drain_deadline_seconds: Positive = Field(
        60, description="Time for a drained server to finish its requests."
    )
    buffered: bool = Field(
        True,
        description="`true`: the application server buffers requests and responses for slow clients. "
        "`false`: it passes them on directly, for pools that stream.",
    )
    buffer_chunked: bool = Field(
        True,
        description="`true`: a WSGI pool with `buffered: false` still buffers a request body without a "
        "Content-Length, which Django would read as empty. `false`: for views that read `wsgi.input`. "
        "Default: `true`, unless the application has repositories (`storage`).",
    )
    max_body_megabytes: Positive | None = Field(
        100,
        description="A larger request body gets 413. With `null`, only the buffer's file system limits it. A "
        "pool with `buffered: false` and `buffer_chunked: false` has no limit.",
    )
    memory_megabytes: MemoryMegabytes = Field(
        384,
        description="Limit for one instance of the pool (systemd MemoryMax). Default: it can grow into the "
        "host's [memory ceiling](hosts.md#the-applications-ceiling).",
    )

    @model_validator(mode="after")
    def _can_limit_bodies(self) -> HttpPool:
        if self.max_body_megabytes and not (self.buffered or self.buffer_chunked):
            hint = "Remove one of them: only the buffer can limit a body without a Content-Length."
            raise PydanticCustomError(
                "form", "must have max_body_megabytes or buffer_chunked: false, not both", {"hint": hint}
            )
        return self


class Ssh(Model):
    """Repositories over SSH: a separate sshd on the application servers, and the command that it calls."""

    command: Command = Field(
        description="Command of the service that looks up a key's owner and authorizes commands.",
        examples=["[python, manage.py, repository_ssh]"],
    )
    memory_megabytes: MemoryMegabytes = Field(
        description="Limit for all sessions on a host (systemd MemoryMax). One session may use half of it."
    )


class TcpPool(_Pool):
    """TCP connections that HAProxy proxies unchanged, for example SSH."""

    kind: Literal["tcp"] = Field("tcp", description="`tcp`: connections to a port of the public addresses.")
    listen_port: Port = Field(description="Port on the public addresses; not 80 or 443.")
    max_connections: Positive = Field(
        description="Connections that HAProxy opens to one server. Further connections wait in the queue."
    )
    server_timeout_seconds: Positive = Field(
        description="HAProxy closes a connection if the server sends nothing for this long."
    )
    drain_deadline_seconds: Positive = Field(
        description="Time for a drained server to finish its connections."
    )
    ssh: Ssh | None = Field(
        None, description="Serves repositories over SSH with this pool (examples/forge/HOSTING.md)."
    )


Pool = Annotated[HttpPool | TcpPool, Field(discriminator="kind")]


def one_pool() -> dict[str, Pool]:
    """The pools of an application that describes none."""
    return {"web": HttpPool.model_validate({})}
