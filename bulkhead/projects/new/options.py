"""Parses the options of `bulkhead new`. Contacts no host."""

import contextlib
import getpass
import os
import re
import sys
from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qs, urlsplit

import idna

from bulkhead.config.backups import UploadsBucket
from bulkhead.config.environment import SshAddress
from bulkhead.config.inventory import Host
from bulkhead.config.receivers import SECRET_KINDS, Email
from bulkhead.config.schema import Model, problems_with
from bulkhead.errors import SettingsError
from bulkhead.preflight.monitors import is_url
from bulkhead.projects.layout import HOST_COUNTS

_DESTINATION = re.compile(
    r"((?P<user>\w[\w.-]*)@)?(\[(?P<ipv6>[^\]]+)\]|(?P<name>[^:@]+))(:(?P<port>\d{1,5}))?", re.ASCII
)
_DOMAIN = re.compile(r"([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)+[a-z]([a-z0-9-]*[a-z0-9])?")
# Services whose public URLs start with the bucket's name, as a MEDIA_URL does.
_BUCKET_IN_HOST = re.compile(
    r"(?P<bucket>.+)\.(?P<endpoint>"
    r"s3([.-][a-z0-9-]+){0,2}\.(amazonaws\.com|backblazeb2\.com|wasabisys\.com|scw\.cloud|io\.cloud\.ovh\.net)"
    r"|(?!cdn\.)[a-z0-9-]+\.((cdn\.)?digitaloceanspaces|linodeobjects|your-objectstorage|vultrobjects)\.com"
    r"|[0-9a-f]{32}(\.[a-z]+)?\.r2\.cloudflarestorage\.com|storage\.googleapis\.com)"
)
_AWS_REGION = re.compile(r"[.-]([a-z]{2}(?:-[a-z]+)+-\d)\.amazonaws\.com$")
_CDN = (".cloudfront.net", ".r2.dev", ".b-cdn.net")
# Secrets of a bucket, and the environment variables that can provide them.
BUCKET_KEYS = {"uploads_s3_key": "UPLOADS_ACCESS_KEY_ID", "uploads_s3_secret": "UPLOADS_SECRET_ACCESS_KEY"}
BACKUP_KEYS = {"backup_s3_key": "BACKUP_ACCESS_KEY_ID", "backup_s3_secret": "BACKUP_SECRET_ACCESS_KEY"}
KEY = r"[!-z~]+"  # without braces, which would make it a template
NOTIFY_SECRET = "NOTIFY_SECRET"  # noqa: S105 - an environment variable


class _Address(Model):
    address: SshAddress


def hosts(option: str) -> list[Host]:
    """The hosts of --hosts. Each is named as the operator wrote it."""
    destinations = [destination.strip() for destination in option.split(",")]
    parsed = list(map(_host, destinations))
    if len(parsed) not in HOST_COUNTS:
        raise SettingsError(
            f"--hosts needs 1 or 3 hosts, not {len(parsed)}: the database fails over by majority.",
            hint="Start with 1 or 3, separated by commas. `bulkhead host.add` adds more later.",
        )
    for destination in destinations:
        if destinations.count(destination) > 1:
            raise SettingsError(f"--hosts has {destination} twice.", hint="List three different hosts.")
    return parsed


def _host(destination: str) -> Host:
    match = _DESTINATION.fullmatch(destination)
    address = match and (match["ipv6"] or match["name"])
    if (
        not match
        or problems_with(_Address, {"address": address}, "")
        or not 0 < int(match["port"] or 22) < 2**16
    ):
        raise SettingsError(
            f"{destination!r} in --hosts is not an SSH destination.",
            hint="Write [USER@]HOST[:PORT]. HOST is an address, a DNS name or an alias of ~/.ssh/config. "
            "Put an IPv6 address in brackets.",
        )
    variables = {"ansible_user": match["user"], "ansible_port": match["port"]}
    return Host(destination, str(address), str(address), variables)


def domains(option: str) -> list[str]:
    return list(dict.fromkeys(map(_domain, option.split(","))))


def _domain(domain: str) -> str:
    with contextlib.suppress(UnicodeError):
        name = idna.encode(domain.strip().removesuffix("."), uts46=True).decode()
        if _DOMAIN.fullmatch(name):
            return name
    raise SettingsError(
        f"{domain!r} in --domain is not a DNS name.",
        hint="Example: --domain example.org,www.example.org. Add wildcards to public_names afterwards.",
    )


def bucket(option: str, label: str = "--uploads", keys: Mapping[str, str] = BUCKET_KEYS) -> dict[str, Any]:
    """The value of `uploads_s3` or `backup_s3`, from a URL."""
    hint = "Write https://ENDPOINT/BUCKET, or https://ENDPOINT/BUCKET?region=REGION."
    try:
        url = urlsplit(option)
        endpoint, port = url.hostname or "", url.port
    except ValueError:
        raise SettingsError(f"{label} is not a URL.", hint=hint) from None
    if url.scheme != "https" or url.username or url.password:
        raise SettingsError(f"{label} must be an HTTPS URL without credentials.", hint=hint)
    if endpoint.endswith(_CDN):
        raise SettingsError(f"{endpoint} in {label.lower()} is a CDN, not a bucket.", hint=hint)
    location = url.path.strip("/")
    if in_host := _BUCKET_IN_HOST.fullmatch(endpoint):
        endpoint = in_host["endpoint"].replace(".cdn.", ".").replace("s3-website", "s3")
        location = f"{in_host['bucket']}/{location}"
    name, _, path = location.partition("/")
    in_endpoint = _AWS_REGION.findall(endpoint) or re.findall(r"^s3\.([a-z0-9-]+)\.[^.]+\.", endpoint)
    # Services without regions accept AWS's default.
    region = [*parse_qs(url.query).get("region", []), *in_endpoint, "us-east-1"][0]
    if endpoint in ("s3.amazonaws.com", f"s3-{region}.amazonaws.com"):
        endpoint = f"s3.{region}.amazonaws.com"
    value: dict[str, Any] = {"bucket": name, "region": region, "endpoint": endpoint}
    value |= {"port": port} if port else {}
    value |= {"path": f"/{path}"} if path else {}
    value |= dict(zip(("key", "secret"), keys, strict=True))
    if problems := problems_with(UploadsBucket, value, ""):
        raise SettingsError(f"The {problems[0].where} in {label.lower()} {problems[0].what}.", hint=hint)
    return value


def bucket_keys(label: str = "--uploads", variables: Mapping[str, str] = BUCKET_KEYS) -> dict[str, str]:
    """The bucket's credentials, from the environment or a prompt. Never from AWS's usual variables, which
    would put the operator's own keys on the hosts."""
    keys = {}
    for secret, variable in variables.items():
        keys[secret] = read_secret(variable, variable)
        if not re.fullmatch(KEY, keys[secret]):
            raise SettingsError(
                f"{label} needs a valid key in {variable}.",
                hint=f"Set {' and '.join(variables.values())} to a key for this bucket only.",
            )
    return keys


def receiver(notify: str, smtp: str | None) -> tuple[dict[str, Any], str]:
    """An entry of `monitor_receivers` and its secret. No message quotes a value, which may be secret."""
    secret = notify if "://" in notify else ""
    if "@" in notify and not secret:
        entry = _email(notify, smtp)
        if "user" not in entry:
            return entry, ""
    elif smtp is not None:
        raise SettingsError("--smtp needs an email address in --notify.", hint="Omit --smtp.")
    elif secret:
        entry = {"kind": "slack" if secret.startswith("https://hooks.slack.com/") else "webhook"}
    elif notify in ("slack", "webhook", "pagerduty"):
        entry = {"kind": notify}
    else:
        raise SettingsError(
            "--notify is not an email address, a URL or a kind of receiver.",
            hint="Write ops@example.org, https://..., slack, webhook, pagerduty or none.",
        )
    kind = SECRET_KINDS.get(entry["kind"], "URL")
    secret = secret or read_secret(NOTIFY_SECRET, f"{kind} for --notify")
    if not secret or not secret.isprintable() or (kind == "URL" and not is_url(secret)):
        raise SettingsError(
            f"--notify needs a valid {kind}.", hint=f"Enter it at the prompt, or set {NOTIFY_SECRET}."
        )
    if re.search(r"\{[{%#]", secret):
        raise SettingsError(
            f"Ansible would read this {kind} as a template.",
            hint="Choose --notify none, and add it to the vault as `!unsafe 'text'` (docs/monitoring.md).",
        )
    return entry, secret


def _email(notify: str, smtp: str | None) -> dict[str, Any]:
    hint = "Example: --notify ops@example.org --smtp alerts@example.org@smtp.example.org:587"
    match = re.fullmatch(r"((?P<user>[^:\s{]+)@)?(?P<server>[^:@]+)(:(?P<port>[0-9]+))?", smtp or "")
    if not match:
        raise SettingsError(
            "Email needs a mail server: --smtp [USER@]HOST[:PORT], without a password.", hint=hint
        )
    recipients, user = [address.strip() for address in notify.split(",")], match["user"] or ""
    sender = user if "@" in user else recipients[0]  # most servers accept only their own users' addresses
    entry: dict[str, Any] = {"kind": "email", "to": recipients, "sender": sender, "server": match["server"]}
    entry |= {"port": int(match["port"])} if match["port"] else {}
    entry |= {"user": user} if user else {}
    if problems := problems_with(Email, entry, ""):
        field = problems[0].where
        place = "Each address in --notify" if field.startswith("to") else f"The {field} in --smtp"
        raise SettingsError(f"{place} {problems[0].what}.", hint=hint)
    return entry


def read_secret(variable: str, prompt: str) -> str:
    value = os.environ.get(variable, "")
    if not value and sys.stdin.isatty():
        with contextlib.suppress(EOFError):
            value = getpass.getpass(f"{prompt}: ")
    return value.strip()
