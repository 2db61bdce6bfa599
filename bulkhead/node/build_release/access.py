"""Passes the builder's secrets to pip, Git and the package managers of Node.js through the environment."""

from __future__ import annotations

import base64
import contextlib
import re
import tomllib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

from bulkhead.node.build_release.steps import hide
from bulkhead.node.credentials import Credential, git_environment, netrc, place_of, separated
from bulkhead.node.errors import Refusal

# pip's names for settings of uv.
NAMES = {
    "UV_DEFAULT_INDEX": "PIP_INDEX_URL",
    "UV_INDEX_URL": "PIP_INDEX_URL",
    "UV_INDEX": "PIP_EXTRA_INDEX_URL",
    "UV_EXTRA_INDEX_URL": "PIP_EXTRA_INDEX_URL",
    "UV_FIND_LINKS": "PIP_FIND_LINKS",
}
_INDEXES = ("PIP_INDEX_URL", "PIP_EXTRA_INDEX_URL", "PIP_FIND_LINKS")
_OF_UV = re.compile(r"(?<!\S)([\w.-]+)=(?=https?://)")  # uv also takes NAME=URL
_DOWNLOADED = re.compile(r"(?<!\+)\bhttps?://\S+")  # by pip itself, and not by Git


def access(
    secrets: Mapping[str, str],
    credentials: Iterable[Credential],
    environment: Mapping[str, str],
    requirements: str = "",
) -> dict[str, str]:
    """The environment with the secrets. `credentials`: additional ones, from the source. `requirements`: what
    pip will install."""
    logins = list(credentials)
    result = dict(environment)
    for name, value in secrets.items():
        stripped, extracted = separated(value, secrets)
        is_option = name.startswith(("PIP_", "UV_")) and not name.endswith(("PASSWORD", "TOKEN"))
        if not extracted and not is_option:
            hide([value])
        if name.upper().endswith("_PROXY"):  # no program looks up a proxy's login elsewhere
            _hide(extracted)
            result[name] = value
        else:
            logins += extracted
            result[name] = stripped
    _hide(logins)
    for of_uv, of_pip in NAMES.items():
        if urls := _OF_UV.sub("", result.get(of_uv, "")):
            is_single = of_pip == "PIP_INDEX_URL"
            result[of_pip] = urls if is_single else f"{result.get(of_pip, '')} {urls}".strip()
    if requirements:
        requirements = " ".join([requirements, *(result.get(name, "") for name in _INDEXES)])
    result["NETRC"] = netrc([*logins, *_for_pip(logins, _DOWNLOADED.findall(requirements))])
    return git_environment(logins, result, instead_of_ssh=True)


def for_node(secrets: Mapping[str, str], environment: Mapping[str, str]) -> dict[str, str]:
    """npm, yarn and pnpm read no netrc file, so their URLs keep the credentials."""
    return access(secrets, (), environment) | {
        name: value for name, value in secrets.items() if not name.startswith(("PIP_", "UV_"))
    }


def _hide(credentials: Iterable[Credential]) -> None:
    for credential in credentials:
        is_token = credential.password in ("", "x-oauth-basic")  # GitHub's
        secret = credential.user if is_token else credential.password
        as_written = credential.written.partition(":")[0 if is_token else 2]
        header = base64.b64encode(f"{credential.user}:{credential.password}".encode()).decode()
        hide([secret, quote(secret, safe=""), as_written, header])


def _for_pip(credentials: Sequence[Credential], urls: Iterable[str]) -> list[Credential]:
    """The most specific login of each URL. Raises Refusal if a host would need two."""
    chosen: dict[str, Credential] = {}
    for url in urls:
        if matching := [credential for credential in credentials if credential.covers(url)]:
            login = max(reversed(matching), key=lambda credential: len(credential.path))
            other = chosen.setdefault(login.hostname, login)
            if (other.user, other.password) != (login.user, login.password):
                raise Refusal(
                    f"{other.url} and {login.url} have different credentials, but pip can be given only "
                    f"one login for {login.hostname} without showing it in command lines.\n"
                    "  Use one token that can read both in `builder_secrets`, such as a deploy token of "
                    "their GitLab group."
                )
    return list(chosen.values())


def of_named_indexes(secrets: Mapping[str, str], projects: Iterable[Path]) -> Iterator[Credential]:
    """Logins in the variables that uv and Poetry derive from an index's name, or in that index's URL."""
    indexes = [
        ("UV_INDEX", *entry.split("=", 1))
        for name in ("UV_INDEX", "UV_DEFAULT_INDEX")
        for entry in secrets.get(name, "").split()
        if _OF_UV.match(entry)
    ]
    for project in projects:
        with contextlib.suppress(OSError, ValueError, AttributeError, KeyError, TypeError):
            tools = tomllib.loads((project / "pyproject.toml").read_text("utf-8-sig")).get("tool", {})
            for prefix, tool, table in (
                ("UV_INDEX", "uv", "index"),
                ("POETRY_HTTP_BASIC", "poetry", "source"),
            ):
                entries = tools.get(tool, {}).get(table, ())
                indexes += [(prefix, entry.get("name", ""), entry.get("url", "")) for entry in entries]
    for prefix, name, written in indexes:
        url, credentials = separated(written, secrets)
        yield from credentials
        variable = f"{prefix}_{re.sub('[^A-Z0-9]', '_', name.upper())}"
        user, password = (secrets.get(f"{variable}_{part}", "") for part in ("USERNAME", "PASSWORD"))
        if (user or password) and "://" in url:
            yield replace(place_of(url), user=user, password=password)
