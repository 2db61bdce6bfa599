"""What stands in front of the site: a login, and the page of maintenance mode."""

from pydantic import Field

from bulkhead.config.description.forms import UrlPath
from bulkhead.config.places import project
from bulkhead.config.schema import Model, Name
from bulkhead.config.text_file import decode

MAX_PAGE_BYTES = 30_000  # with its headers, it must fit HAProxy's tune.bufsize


class SiteLogin(Model):
    """A login that the load balancers ask for. Its password is the secret `site_password`."""

    user: Name = Field(description="The user's name.", examples=["team"])
    open_paths: tuple[UrlPath, ...] = Field(
        (), description="Prefixes of paths that need no login.", examples=["[/webhooks/]"]
    )


def project_page(name: str) -> str:
    """The text of an HTML file in the project. Raises ValueError if HAProxy cannot serve it."""
    path = project() / name
    try:
        text = decode(path.read_bytes())
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}") from None
    except UnicodeDecodeError:
        raise ValueError(f"{path} is not in UTF-8") from None
    if not 0 < (size := len(text.encode())) <= MAX_PAGE_BYTES:
        raise ValueError(f"{path} has {size:,} bytes")
    return text
