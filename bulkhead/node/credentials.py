"""Credentials in URLs, kept out of command lines, which every user of a host can read.

pip and Git start helpers with the URL as an argument. So credentials are stripped from URLs, and the programs
look them up: Git by URL, from a credential helper that reads the environment, and pip by host, from a netrc
file in memory.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from urllib.parse import unquote

# The credentials end at the last `@` before the path, as for pip: a user can be a mail address.
IN_URL = re.compile(r"(https?)://([^/\s]+)@(?=([^\s'\",;]+))", re.IGNORECASE)
PLACE = re.compile(r"(\w+)://([^/?#]*)([^?#@]*)")  # without a revision of Git
# A slash in a password: what follows it would count as the path, and be shown.
NOT_ENCODED = re.compile(r"https?://[^/:\[\s]+:(?!\d+/)[^@\s]*/\S*@", re.IGNORECASE)
VARIABLE = re.compile(r"\$\{([A-Z_][A-Z0-9_]*)\}")  # pip replaces these in requirements files
# `sh` gets the names of variables only.
HELPER = (
    '!f() {{ test "$1" != get || printf "username=%s\\npassword=%s\\n" '
    '"$BULKHEAD_GIT_USER_{0}" "$BULKHEAD_GIT_PASSWORD_{0}"; }}; f'
)


@dataclass(frozen=True)
class Credential:
    scheme: str
    host: str  # with its port, if the URL has one
    path: str  # without a slash at its end
    user: str = field(default="", repr=False)  # may be a token
    password: str = field(default="", repr=False)
    written: str = field(default="", repr=False)  # both, as the URL has them

    @property
    def hostname(self) -> str:
        return re.sub(r":\d*$", "", self.host).strip("[]")

    @property
    def url(self) -> str:
        return f"{self.scheme}://{self.host}{self.path}"

    def covers(self, url: str) -> bool:
        return f"{place_of(url).url}/".startswith(f"{self.url}/")


def place_of(url: str) -> Credential:
    """Where a URL without credentials points."""
    scheme, host, path = match.groups() if (match := PLACE.match(url)) else ("", "", "")
    return Credential(scheme.lower(), host.lower(), path.rstrip("/"))


def separated(text: str, variables: Mapping[str, str] | None = None) -> tuple[str, list[Credential]]:
    """The text without the credentials in its URLs, and those credentials. `variables` fills `${NAME}`."""
    known = variables or {}
    credentials = []

    def extract(url: re.Match[str]) -> str:
        scheme, userinfo, rest = url.groups()
        expanded = VARIABLE.sub(lambda name: known.get(name[1], name[0]), userinfo)
        user, _, password = expanded.partition(":")
        place = place_of(f"{scheme}://{rest}")
        credentials.append(replace(place, user=unquote(user), password=unquote(password), written=expanded))
        return f"{scheme}://"

    return IN_URL.sub(extract, text), credentials


def is_ambiguous(url: str) -> bool:
    return NOT_ENCODED.search(url) is not None


def without_credentials(text: str) -> str:
    return separated(text)[0]


def git_environment(
    credentials: Iterable[Credential], environment: Mapping[str, str], *, instead_of_ssh: bool = False
) -> dict[str, str]:
    """The environment with the credentials for Git. `instead_of_ssh`: use them for the hosts' SSH URLs
    too. A repository gets those with the longest path above it, or else any of its host."""
    result = dict(environment)
    settings, for_paths = [], []
    # For Git, the last match wins.
    for number, credential in enumerate(sorted(credentials, key=lambda credential: len(credential.path))):
        origin = f"{credential.scheme}://{credential.host}"
        result[f"BULKHEAD_GIT_USER_{number}"] = credential.user
        result[f"BULKHEAD_GIT_PASSWORD_{number}"] = credential.password
        # The empty value removes all earlier helpers, also those of Git's own configuration.
        helpers = ("", HELPER.format(number))
        settings += [(f"credential.{origin}.helper", helper) for helper in helpers]
        for_paths += [(f"credential.{credential.url}.helper", helper) for helper in helpers]
        if instead_of_ssh:
            settings += [(f"url.{origin}/.insteadOf", f"ssh://git@{credential.host}/")]
            settings += [(f"url.{origin}/.insteadOf", f"git@{credential.host}:")]
    settings += for_paths
    first = int(environment.get("GIT_CONFIG_COUNT", "0"))
    for number, (key, value) in enumerate(settings, first):
        result |= {f"GIT_CONFIG_KEY_{number}": key, f"GIT_CONFIG_VALUE_{number}": value}
    if settings:
        result["GIT_CONFIG_COUNT"] = str(first + len(settings))
    return result


def netrc(credentials: Iterable[Credential]) -> str:
    """The path of a netrc file for programs that this process starts. It is in memory, and disappears when
    the process exits. A host gets its last login."""

    def quoted(text: str) -> str:
        return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'

    lines = [
        f"machine {credential.hostname} "
        f"login {quoted(credential.user)} password {quoted(credential.password)}\n"
        for credential in {credential.hostname: credential for credential in credentials}.values()
    ]
    file = os.memfd_create("netrc")
    os.write(file, "".join(lines).encode())
    return f"/proc/{os.getpid()}/fd/{file}"
