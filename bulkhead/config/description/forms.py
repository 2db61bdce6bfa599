"""Forms of text in the description of an application."""

import re
from typing import Annotated

from pydantic import Field

from bulkhead.config.schema import Text, form

_INSIDE = r"(?!/)(?!(.*/)?\.\.(/|$))[^\x00-\x1f\x7f]+"
RelativePath = Annotated[str, form(_INSIDE, "a path inside the source, without '..'", 1024)]
ProjectPath = Annotated[str, form(_INSIDE, "a path inside your project, without '..'", 1024)]
# A leading hyphen would be an option of Git.
Source = Annotated[str, form(r"(?!-)[^\x00-\x1f\x7f]+", "a directory or the URL of a Git repository", 1024)]
GitRef = Annotated[
    str, form(r"(?![-/])(?!.*\.\.)[^\x00-\x20\x7f~^:?*\[\\]+", "a branch, a tag or a commit of Git")
]
UrlPath = Annotated[
    str, form(r"/[A-Za-z0-9._~!$&()*+,;=:@%/-]*", "a URL path that starts with '/', without a query", 1024)
]
HostName = Annotated[
    str, form(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*", "a DNS name in lower case")
]
PublicName = Annotated[
    str,
    form(
        r"(\*\.(?=.+\.))?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*",
        "a DNS name in lower case, such as example.org or *.example.org",
    ),
]
# HAProxy drops other headers (templates/haproxy/defaults.cfg.j2), so a route on them would never match.
HeaderName = Annotated[str, form(r"[A-Za-z0-9-]+", "a header name of letters, digits and hyphens", 128)]
HeaderValue = Annotated[
    str, form(r"[\x21\x23-\x5b\x5d-\x7e]+", "a header value without spaces, quotes or backslashes", 256)
]
WsgiEntry = Annotated[
    str,
    form(r"[A-Za-z_]\w*(\.[A-Za-z_]\w*)*:[A-Za-z_]\w*", "an entry point such as `mysite.wsgi:application`"),
]
VariableName = Annotated[str, form(r"[A-Z_][A-Z0-9_]*", "an environment variable name in capitals", 128)]
# Several lines are possible, for example a key in PEM format.
VariableValue = Annotated[
    str, form(r"[^\x00-\x08\x0b\x0c\x0e-\x1f\x7f]*", "text without control characters", 131072)
]
PythonVersion = Annotated[str, form(r"3\.1[1-5](\.\d+)?", 'a version from "3.11" to "3.15"')]
# They become parts of the names of systemd units.
QueueName = Annotated[
    str, form(r"[A-Za-z0-9][A-Za-z0-9_.-]*", "up to 64 letters, digits, dots, hyphens and underscores", 64)
]
PackageName = Annotated[str, form(r"[a-z0-9][a-z0-9+.-]+", "a Debian package name", 128)]
ExtensionName = Annotated[
    str, form(r"[a-z_][a-z0-9_-]*", "the name of a PostgreSQL extension, such as pg_trgm", 63)
]
Collation = Annotated[
    str, form(r"C|[a-z]{2,3}(-[A-Za-z0-9]{1,8})*", "und, C or a language tag such as sv or de-AT", 64)
]
CronTime = Annotated[
    str, form(r"[0-9*/,-]+( [0-9*/,-]+){4}", "five fields: minute hour day month weekday", 128)
]

Command = Annotated[tuple[Text, ...], Field(min_length=1)]

_URL = re.compile(r"(https?|ssh|git|file)://.+|[\w.-]+@[\w.-]+:(?!//).+", re.IGNORECASE)
