"""`bulkhead app.add`: describes an additional application in the environment. It contacts no host."""

import contextlib
import os
import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from bulkhead.config import places, secrets, uploads
from bulkhead.config.applications import MAX_SLOT, VARIABLE, descriptions
from bulkhead.config.capacity import ceiling
from bulkhead.config.command_line import CommandLine
from bulkhead.config.inventory import Inventory, load
from bulkhead.config.problem import listed
from bulkhead.config.tiers import tiers_of
from bulkhead.errors import SettingsError
from bulkhead.operations.skeleton import playbooks
from bulkhead.preflight.applications import name_problem
from bulkhead.projects import layout
from bulkhead.projects.applications.yaml_file import YamlFile, defining
from bulkhead.projects.files import secrets_path
from bulkhead.projects.inspection import run as inspection
from bulkhead.projects.inspection.overlay import DIRECTORY as OVERLAY
from bulkhead.projects.new.options import domains


@dataclass(frozen=True)
class Draft:
    """The new application, before it is written."""

    name: str
    text: str  # its entry, as YAML with comments
    description: Mapping[str, Any]
    overlay: Mapping[Path, str] = field(default_factory=dict)
    copy_of: str | None = None


def operate(
    where: str, *, domain: str | None, name: str | None, ref: str | None, directory: str | None
) -> None:
    if not domain:
        raise SettingsError(
            "An additional application needs a domain.", hint="Add --domain blog.example.org."
        )
    public_names, before, (vault, is_lab) = domains(domain), load(), secrets_path()
    file = defining(VARIABLE) or vault.with_name(f"{VARIABLE}.yml")
    entries = YamlFile(file)
    if where not in before.application_names:
        draft = _draft_from_source(before, where, name, public_names[0], ref=ref, directory=directory)
    elif ref or directory:
        raise SettingsError(f"A copy has the source of {where}.", hint="Omit --ref and --directory.")
    else:
        draft = _draft_copy(before, where, name, entries)
    slot = _free_slot(before, draft.name)
    overlay = _without_edited(draft.overlay)
    _add_entry(entries, before, draft, slot, public_names)
    groups = _missing_groups(before, draft.description)
    hosts_file = _hosts_file(vault.parents[2] / "hosts.yml", before, groups)
    _write({**overlay, file: entries.text, **hosts_file}, vault, is_lab=is_lab)
    changes = _changes(before, load(), groups)
    print(f"Added {draft.name} to {file}. Read its comments.", *changes, sep="\n", flush=True)
    _preflight(draft.name)
    _show_next_steps(before, draft, public_names)


def _draft_from_source(
    inventory: Inventory, where: str, name: str | None, domain: str, *, ref: str | None, directory: str | None
) -> Draft:
    inspected = inspection.files_for(places.project(), where, ref=ref, directory=directory)
    text = inspected[inspection.FILE].removeprefix("---\n")
    description = yaml.safe_load(text)["application"]
    is_usable = not name_problem(description["name"], inventory.application_name)
    name = name or str(description["name"] if is_usable else domain.partition(".")[0])
    text = text.replace(f"  overlay: {OVERLAY}\n", f"  overlay: {OVERLAY}-{name}\n")
    overlay = {
        places.project() / path.replace(OVERLAY, f"{OVERLAY}-{name}", 1): content
        for path, content in inspected.items()
        if path.startswith(f"{OVERLAY}/")
    }
    return Draft(name, text, description, overlay)


def _draft_copy(inventory: Inventory, original: str, name: str | None, entries: YamlFile) -> Draft:
    description = inventory.for_application(original).application
    text = _copy(inventory, original, entries)
    text += f"{layout.SITE_LOGIN}\n"
    text += f"database_copy_from: [{original}]  # lets `db.copy` replace its data\n"
    return Draft(name or f"{original}_staging", text, description, copy_of=original)


def _without_edited(files: Mapping[Path, str]) -> dict[Path, str]:
    if edited := [path for path in files if path.exists() and path.read_text() != files[path]]:
        print(f"Keeping {listed(map(str, edited))}.")
    return {path: content for path, content in files.items() if path not in edited}


def _add_entry(
    entries: YamlFile, inventory: Inventory, draft: Draft, slot: int, public_names: list[str]
) -> None:
    name = draft.name
    text = f"slot: {slot}  # sets its user id and ports: never change it\n"
    text += f"public_names: {layout.inline(public_names)}\n{draft.text}"
    if not inventory.variables.get(VARIABLE):
        entries.set(f"{VARIABLE}:  # docs/several-applications.md", VARIABLE)
    entries.set(f"{layout.inline([name])[1:-1]}:\n{textwrap.indent(text, '  ')}", VARIABLE, name)
    entries.set("", VARIABLE, name, "application", "name")
    if draft.copy_of:
        for pool in draft.description.get("pools", {}):
            with contextlib.suppress(SettingsError):  # preflight names a port that is left
                entries.set("", VARIABLE, name, "application", "pools", pool, "port")
    elif "caches" not in layout.groups_for(draft.description):
        entries.set("cache: false", VARIABLE, name, "application", "cache")


def _write(files: Mapping[Path, str], vault: Path, *, is_lab: bool) -> None:
    """Also generates the application's secrets."""
    try:
        for path, content in files.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content.encode())
        os.environ.update(places.ansible_environment())
        secrets.generate(vault, vault=not is_lab)
    except OSError as error:
        raise SettingsError(f"Cannot write {error.filename}: {error.strerror}.") from None


def _preflight(name: str) -> None:
    try:
        playbooks.check()
    except SettingsError as error:
        error.hint = f"Correct the entry of {name}, or delete it. Then run: bulkhead check"
        raise


def _show_next_steps(before: Inventory, draft: Draft, public_names: list[str]) -> None:
    command_line = CommandLine(draft.name)
    print(f"\nPoint DNS for {listed(public_names)} at {listed(before.public_addresses)}. Then run:")
    print("  bulkhead converge", f"  {command_line('deploy')}", sep="\n")
    if draft.copy_of:
        print(f"  {command_line('db.copy', '--from', draft.copy_of)}")
        print("Visitors need the user `team` and its site_password. See it: bulkhead secrets.edit")
    if not any(host.variables.get("acme_enabled") for host in before.hosts("load_balancers")):
        print(f"ACME is off, so give {listed(public_names)} a certificate (docs/certificates.md).")
    if not before.has_several:
        print(f"Commands for {before.application_name} now need --app too, also in CI and scripts.")


def _copy(inventory: Inventory, name: str, entries: YamlFile) -> str:
    """The text of an application's description and settings."""
    variables = ("application", "application_environment")
    if name != inventory.application_name:
        return "".join(entries.entry(VARIABLE, name, variable) for variable in variables)
    return "".join(YamlFile(file).entry(variable) for variable in variables if (file := defining(variable)))


def _free_slot(inventory: Inventory, name: str) -> int:
    entries = inventory.variables.get(VARIABLE) or {}
    if problem := "it exists already" if name in entries else name_problem(name, inventory.application_name):
        raise SettingsError(f"Cannot add {name}: {problem}.", hint="Choose another name with --name.")
    taken = [entry.get("slot") for entry in entries.values() if isinstance(entry, Mapping)]
    if not (free := [slot for slot in range(1, MAX_SLOT + 1) if slot not in taken]):
        raise SettingsError(f"A cluster has at most {MAX_SLOT} additional applications.")
    return free[0]


def _missing_groups(inventory: Inventory, described: Mapping[str, Any]) -> list[str]:
    """The tiers that it needs, if the cluster is so small that they can only go on every host."""
    count, needed = len(inventory.everyone), layout.groups_for(described)
    needed += [uploads.GROUP] if layout.can_use_object_store(described, count) else []
    return [group for group in needed if not inventory.hosts(group) and count in layout.HOST_COUNTS]


def _hosts_file(file: Path, inventory: Inventory, groups: list[str]) -> dict[Path, str]:
    if not groups:
        return {}
    hosts = YamlFile(file)
    parents = ("all", "children") if hosts.entry("all", "children") else ()
    for group in groups:
        hosts.set(f"{group}: {{hosts: {{{', '.join(inventory.everyone)}}}}}", *parents, group)
    return {file: hosts.text}


def _changes(before: Inventory, after: Inventory, groups: list[str]) -> Iterator[str]:
    """New tiers and limits. Pools and queues without a limit of their own leave room for the new ones."""
    if groups:
        yield f"  new tiers on every host: {', '.join(groups)}"
    if shrunk := [host for host, share in _shares(after) if (host, share) not in _shares(before)]:
        yield f"  less memory for the other tiers of {listed(shrunk)}: PostgreSQL and brokers there restart"
    old = dict(_limits(before))
    for name, limit in _limits(after):
        if old.get(name) != limit:
            yield f"  {name}: {limit}" + (f" (was {old[name]})" if name in old else "")


def _limits(inventory: Inventory) -> Iterator[tuple[str, str]]:
    derived = _derived_limits(inventory)
    for own in inventory.per_application:
        for kind, prefix, count in (("pool", "", "workers"), ("queue", "queue-", "concurrency")):
            for name, entry in (own.application.get(f"{kind}s") or {}).items():
                unit = f"{own.application_name}-{prefix}{name}"
                limit = f"{derived.get(unit, entry.get('memory_megabytes'))} MB, {count} {entry.get(count)}"
                yield f"{own.application_name}, {kind} {name}", limit


def _derived_limits(inventory: Inventory) -> dict[str, int]:
    """The lowest of all hosts, by unit name."""
    lowest: dict[str, int] = {}
    for _, megabytes, groups in _application_hosts(inventory):
        for own in ceiling.limits(megabytes, groups, _applications(inventory)).values():
            lowest |= {unit: min(limit, lowest.get(unit, limit)) for unit, limit in own["derived"].items()}
    return lowest


def _shares(inventory: Inventory) -> list[tuple[str, list[int]]]:
    """For each host, the memory of the tiers that restart when it changes."""
    applications, result = _applications(inventory), []
    for host, megabytes, groups in _application_hosts(inventory):
        shares = ceiling.tier_shares(megabytes, groups, applications)
        result.append((host, [shares[group] for group in ("databases", "brokers") if group in shares]))
    return result


def _application_hosts(inventory: Inventory) -> Iterator[tuple[str, int, list[str]]]:
    """The name, memory and tiers of each."""
    cluster = inventory.cluster
    for name in dict.fromkeys(
        host.name for host in (*cluster.hosts("app_servers"), *cluster.hosts("workers"))
    ):
        megabytes = cluster.host(name).literal("node_memory_megabytes", 0)
        yield name, megabytes, [tier.group for tier in tiers_of(cluster, name)]


def _applications(inventory: Inventory) -> list[tuple[Any, Any]]:
    completed = (own.application for own in inventory.cluster.per_application)
    return list(zip(descriptions(inventory.cluster.variables), completed, strict=True))
