"""Reads an environment's `cloud` settings directly, because an inventory without hosts cannot be loaded."""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from bulkhead.config.backups import DEFAULT_PATH, BackupPaths
from bulkhead.config.cloud import Cloud
from bulkhead.config.inventory import Inventory
from bulkhead.config.places import project
from bulkhead.config.schema import Model, Name, problems_with
from bulkhead.config.sources.ansible_values import first_template
from bulkhead.errors import SettingsError

FILE = "group_vars/all/cloud.yml"
# Bulkhead writes these into hosts.yml. Values in group_vars would override them.
WRITTEN = (
    *("ansible_host", "ansible_user", "environment_name", "haproxy_public_addresses", "internal_network"),
    *("node_address", "node_networks", "virtual_addresses"),
)
EXAMPLE = """\
cloud:
  provider: aws
  region: eu-central-1
  operators: [203.0.113.7/32]          # who may connect by SSH
  ssh_keys: [ssh-ed25519 AAAA... ada]  # with which key
  groups:
    load_balancers: {count: 2, type: t3.medium}
    app_servers: {count: 2, type: m7i.large}
    databases: {count: 3, type: r7i.large, data_gigabytes: 100}
    builders: {count: 1, type: t3.medium}
public_names: [www.example.org]
"""


@dataclass(frozen=True)
class Described:
    """An environment's description, which is available before it has hosts."""

    directory: Path
    cloud: Cloud
    backup_paths: BackupPaths = field(default_factory=BackupPaths)

    @property
    def name(self) -> str:
        return self.directory.name

    @property
    def inventory(self) -> Inventory:
        """Enough of an inventory for the ledger."""
        return Inventory(self.name, str(self.directory), (), {}, {}, {}, {})


def described() -> Described:
    """The selected environment. Raises an error that lists all problems with its description."""
    directory = Path(os.environ.get("ANSIBLE_INVENTORY", "").split(",")[-1] or "inventories/lab")
    if not directory.is_dir() or "BULKHEAD_STATE" in os.environ or directory.name == "lab":
        raise SettingsError(
            "No environment is selected.", hint="Run `bulkhead --environment NAME cloud.plan`."
        )
    file = directory / FILE
    if not file.is_file():
        example = "\n  ".join(["", *EXAMPLE.splitlines()])
        raise SettingsError(f"{near(file)} does not exist.", hint=f"Create it, for example:{example}")
    try:
        variables = yaml.safe_load(file.read_text(encoding="utf-8"))
    except (yaml.YAMLError, UnicodeDecodeError) as error:
        raise SettingsError(f"{near(file)} is not valid YAML: {error}", hint="Correct it.") from None
    raw = variables.get("cloud") if isinstance(variables, Mapping) else None
    if template := first_template(raw):
        raise SettingsError(f"{near(file)} contains a template: {template}.", hint="Use a literal value.")
    if problems := problems_with(Cloud, raw if raw is not None else {}, "cloud"):
        raise SettingsError(
            f"{near(file)} is not valid:" + "".join(f"\n  {problem}" for problem in problems),
            hint="Correct it, then try again.",
        )
    _require_name(directory)
    _require_no_overrides(directory)
    cloud = Cloud.model_validate(raw)
    return Described(directory, cloud, _backup_paths(directory) if cloud.backup_bucket else BackupPaths())


def _backup_paths(directory: Path) -> BackupPaths:
    """Follows `backup_s3.path` and `pgbackrest_stanza` in group_vars: hosts may only write below them."""
    paths = BackupPaths()
    for file in sorted((directory / "group_vars").rglob("*.y*ml")):
        text = file.read_text(encoding="utf-8", errors="replace")
        if not re.search(r"^(backup_s3|pgbackrest_stanza):", text, re.MULTILINE):
            continue
        try:
            variables = yaml.load(text, yaml.BaseLoader)  # noqa: S506 - only strings, also for `!vault`
        except yaml.YAMLError as error:
            raise SettingsError(f"{near(file)} is not valid YAML: {error}", hint="Correct it.") from None
        bucket = variables.get("backup_s3", {"path": paths.path})
        path = bucket.get("path") if isinstance(bucket, Mapping) else bucket
        paths = BackupPaths(str(path or DEFAULT_PATH), str(variables.get("pgbackrest_stanza", paths.stanza)))
        for value in (paths.path, paths.stanza):
            if not re.fullmatch(r"[\w./-]*", value):
                raise SettingsError(
                    f"{near(file)} has {value!r} in backup_s3 or pgbackrest_stanza. "
                    "The hosts' permissions need the path in the bucket.",
                    hint="Use a literal value, not a template.",
                )
    return paths


def near(file: Path) -> str:
    return str(file.relative_to(project()) if file.is_relative_to(project()) else file)


def _require_name(directory: Path) -> None:
    """The directory's name must be a valid environment name."""
    if problems := problems_with(_Named, {"name": directory.name}, ""):
        raise SettingsError(
            f"The environment {directory.name} cannot be in a cloud: its {problems[0].what}.",
            hint="Rename its directory.",
        )


def _require_no_overrides(directory: Path) -> None:
    pattern = re.compile(rf"^({'|'.join(WRITTEN)}):", re.MULTILINE)
    for file in sorted((directory / "group_vars").rglob("*.y*ml")):
        if match := pattern.search(file.read_text(encoding="utf-8", errors="replace")):
            raise SettingsError(
                f"{near(file)} sets {match[1]}, which is derived from `cloud`.", hint="Remove it there."
            )


class _Named(Model):
    name: Name
