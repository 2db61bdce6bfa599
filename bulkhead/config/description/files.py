"""Files that are served without the application's processes: static files and uploads."""

import re
from typing import Annotated, Any

from pydantic import BeforeValidator, Field, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config.filers import path_of
from bulkhead.config.schema import Model, Name, NonNegative, form


def _with_slashes(url: Any) -> Any:
    """Django adds the first slash as well: STATIC_URL is `static/` in a new project."""
    return f"/{url.strip('/')}/" if isinstance(url, str) else url


def _without_slash(path: Any) -> Any:
    """Settings such as STATIC_ROOT often end with a slash."""
    return re.sub("(?<=.)/+$", "", path) if isinstance(path, str) else path


# HAProxy and nginx compare these with the path of a request.
FilesUrl = Annotated[
    str,
    form(r"/((?!\.{1,2}/)[A-Za-z0-9._~-]+/)+", "a URL path such as /static/", 200),
    BeforeValidator(_with_slashes),
]
# nginx cannot quote a `$`, nor systemd a `%`.
_NAME = r"(?!\.{1,2}(/|$))[^\x00-\x20\x7f\"'\\$%;{}/]+"
FilesDirectory = Annotated[
    str,
    form(rf"{_NAME}(/{_NAME})*", "a directory in the release, without '..', spaces, quotes, $ or %", 1024),
    BeforeValidator(_without_slash),
]
# Services see neither the host's /home nor its /tmp.
SharedPath = Annotated[
    str,
    form(
        rf"(?!/(home|root|tmp|var/tmp)(/|$))(/{_NAME})+",
        "a directory such as /mnt/uploads, outside /home and /tmp, without '..', spaces, quotes, $ or %",
        1024,
    ),
    BeforeValidator(_without_slash),
]


class Static(Model):
    """Files of the release. Names with a digest get long cache times."""

    url: FilesUrl = Field(
        description="Start of the files' URL path, as in STATIC_URL.", examples=["/static/"]
    )
    directory: FilesDirectory = Field(
        description="Directory of the files in the built release, as in STATIC_ROOT.",
        examples=["staticfiles"],
    )


class Media(Model):
    """Uploaded files, shared by all servers."""

    url: FilesUrl | None = Field(
        None,
        description="Publishes the files: anyone can read them below this URL path, as in MEDIA_URL. "
        "Default: they are private.",
        examples=["/media/"],
    )
    volume: Name | None = Field(
        None,
        description="Id of the volume that has the files. An environment without it uses its object store. "
        "Or set `path`.",
    )
    path: SharedPath | None = Field(
        None, description="Directory that you mount on every application server and worker. Or set `volume`."
    )
    directory: FilesDirectory | None = Field(
        None,
        description="MEDIA_ROOT, if the settings have a fixed directory of the project. It becomes a link.",
        examples=["media"],
    )
    trusted: bool = Field(
        False,
        description="`true`: HTML, SVG and scripts among the files may run in the site's origin. Use it only "
        "if you trust everyone who uploads.",
    )
    max_age_seconds: NonNegative = Field(
        0, description="Time for which browsers and CDNs may cache published files without revalidating."
    )
    internal_url: FilesUrl = Field(
        "/protected/", description="Start of the paths in the application's X-Accel-Redirect headers."
    )
    internal_path: SharedPath | None = Field(
        None, description="Directory of the files behind `internal_url`. Default: MEDIA_ROOT."
    )
    needs_directory: bool = Field(
        False,
        description="`true`: the code bypasses Django's storage API, so it cannot use the object store.",
    )
    optional: bool = Field(
        False,
        description="`true`: the application can run without uploads. MEDIA_ROOT is then unset.",
    )

    @model_validator(mode="after")
    def _has_one_location(self) -> Media:
        if (self.volume is None) == (self.path is None):
            raise PydanticCustomError("form", "must have either volume or path")
        return self

    @property
    def root(self) -> str:
        """MEDIA_ROOT. A volume may have repositories as well, so the files have a separate directory."""
        return self.path or f"{path_of(str(self.volume))}/media"
