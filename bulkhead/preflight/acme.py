"""ACME: its names, its CA and its DNS provider."""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from cryptography import x509

from bulkhead.config.problem import Problem, listed, shown
from bulkhead.config.schema import plain
from bulkhead.preflight.cluster import Cluster
from bulkhead.preflight.secrets import GENERATE_SECRETS

LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
NAME = re.compile(rf"(?=.{{1,240}}$)(\*\.)?({LABEL}\.)*(?![0-9]+$){LABEL}")
PRIVATE = re.compile(r"[^.]+|.*\.(local|localhost|localdomain|internal|lan|home|corp|arpa)")
FORMS = {
    "acme_directory_url": (r"https://[A-Za-z0-9.:\[\]-]+(/[!-~]*)?", "a URL that starts with https://"),
    "acme_email": (r"|[^\s@/,]+@[^\s@/,]+", "one email address"),
    "acme_dns_provider": (r"[a-z0-9-]*", "the code of a provider, as `lego dnshelp` lists it"),
    "acme_profile": (r"[!-~]*", "the name of one of the CA's profiles, such as tlsserver"),
    "acme_preferred_chain": (r"[^\x00-\x1f]*", "the common name of a root, such as ISRG Root X1"),
    "acme_dns_script": (r"(?s)|#!.*", "the text of a script that starts with #!"),
}
# Debian builds lego without these. `manual` needs a terminal.
UNAVAILABLE_PROVIDERS = (
    "acme-dns",
    "azure",
    "azuredns",
    "cloudflare",
    "linode",
    "manual",
    "porkbun",
    "vultr",
)
# lego rejects these among its global options.
SUBCOMMAND_OPTIONS = {"profile": "acme_profile", "preferred-chain": "acme_preferred_chain"}
# Each load balancer responds to the challenges of the others.
SHARED = ("acme_enabled", "acme_account_key", "acme_dns_provider")

Setting = Callable[[str], Any]
Mistake = tuple[str, str, str]  # variable, message, hint


def check(cluster: Cluster) -> list[Problem]:
    hosts = cluster.group("load_balancers")
    enabled = [host for host in hosts if cluster.hosts[host].get("acme_enabled")]
    if not enabled:
        return []
    problems = [problem for host in enabled for problem in _of_host(cluster, host)]
    for name in SHARED:
        if len({str(cluster.hosts[host].get(name) or "") for host in hosts}) > 1:
            message = f"differs between {listed(hosts)}"
            problems.append(Problem(name, message, name, "Set it in group_vars, not per host."))
    return problems


def _of_host(cluster: Cluster, host: str) -> Iterator[Problem]:
    variables = cluster.hosts[host]

    def setting(name: str) -> Any:
        return plain(variables.get(name))

    for rule in (_names, _forms, _account, _dns, _options):
        for name, message, hint in rule(setting):
            if not cluster.is_broken(name):
                yield Problem(cluster.where(name, variables.get(name)), message, name, hint)


def _names(setting: Setting) -> Iterator[Mistake]:
    variable = "public_names" if setting("acme_names") is None else "acme_names"
    names = setting(variable)
    if not names:
        yield variable, "is empty, so ACME has no name to certify", "List the site's DNS names."
    for name in names if isinstance(names, list) else []:
        if not NAME.fullmatch(str(name)):
            hint = "Write it like shop.example.org or *.example.org, and an international name as xn--..."
            yield variable, f"{shown(name)} is not a DNS name in lower case", hint
        elif PRIVATE.fullmatch(name) and "letsencrypt.org" in (
            setting("acme_directory_url") or "letsencrypt.org"
        ):
            yield (
                variable,
                f"Let's Encrypt does not certify the private name {name}",
                "Use a public DNS name.",
            )
        elif name.startswith("*") and not setting("acme_dns_provider"):
            yield (
                variable,
                f"the wildcard {name} needs DNS-01",
                "Set acme_dns_provider (docs/certificates.md).",
            )


def _forms(setting: Setting) -> Iterator[Mistake]:
    for name, (form, meaning) in FORMS.items():
        if isinstance(value := setting(name), str) and not re.fullmatch(form, value):
            suffix = "" if name == "acme_dns_script" else f", not {shown(value)}"
            yield name, f"must be {meaning}{suffix}", "Correct it, or remove it."
    if isinstance(roots := setting("acme_ca_certificate"), str) and roots:
        try:
            x509.load_pem_x509_certificates(roots.encode())
        except ValueError:
            yield "acme_ca_certificate", "is not a certificate in PEM format", "Paste its text, not a path."


def _account(setting: Setting) -> Iterator[Mistake]:
    if not setting("acme_account_key"):
        yield "acme_account_key", "ACME is enabled, but this secret has no value", GENERATE_SECRETS
    for name, other in (("acme_eab_key_id", "acme_eab_hmac_key"), ("acme_eab_hmac_key", "acme_eab_key_id")):
        if setting(other) and not setting(name):
            yield name, f"is missing, but {other} is set", "Set both, or neither."


def _options(setting: Setting) -> Iterator[Mistake]:
    options = setting("acme_lego_options")
    for option in options if isinstance(options, list) else []:
        flag = re.match(r"--?([a-z-]+)", str(option))
        if flag and (variable := SUBCOMMAND_OPTIONS.get(flag[1])):
            yield "acme_lego_options", f"{flag[0]} is not a global option of lego", f"Set {variable} instead."


def _dns(setting: Setting) -> Iterator[Mistake]:
    provider, credentials = setting("acme_dns_provider"), setting("acme_dns_credentials") or {}
    if provider in UNAVAILABLE_PROVIDERS:
        hint = "Delegate the challenges to another provider, or use `exec` (docs/certificates.md)."
        yield "acme_dns_provider", f"Debian's lego cannot use the provider {provider}", hint
    if credentials and not provider:
        yield "acme_dns_provider", "is missing, but acme_dns_credentials is set", "Set both, or neither."
    if setting("acme_dns_script") and provider != "exec":
        yield "acme_dns_script", "only the provider exec runs it", "Set `acme_dns_provider: exec`."
    if not isinstance(credentials, Mapping):
        return  # preflight/arguments.py reports it
    if provider == "exec" and not setting("acme_dns_script") and "EXEC_PATH" not in credentials:
        yield "acme_dns_script", "is missing, but the provider is exec", "Set it (docs/certificates.md)."
    is_valid = (
        re.fullmatch(r"[A-Z][A-Z0-9_]*", str(name))
        and isinstance(value, str | int)
        and "\0" not in str(value)
        for name, value in credentials.items()
    )
    if not all(is_valid):
        hint = "Write one `NAME: value` for each variable that `lego dnshelp --code PROVIDER` lists."
        yield "acme_dns_credentials", "must map names of environment variables to text", hint
