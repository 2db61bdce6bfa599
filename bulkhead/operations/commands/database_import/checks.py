"""The preconditions of an import. All problems are reported at once, each with its fix."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from bulkhead.config.description.collations import hazards
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.status.units import byte_count, duration

Facts = Mapping[str, Any]

OLDEST = 100000
# Slots and WAL senders: one for the subscription, and one for each table that it copies in parallel.
LANES = 3
# Indexes and WAL need space in addition to the rows.
HEADROOM = 1.25
# A cautious speed for copying and indexing, to estimate how long the source must keep WAL.
COPIED_BYTES_PER_SECOND = 10_000_000


@dataclass(frozen=True)
class Problem:
    what: str
    hint: str

    def __str__(self) -> str:
        return f"{self.what}\n      {self.hint}"


@dataclass(frozen=True)
class Target:
    """What the checks need to know about the cluster, besides PostgreSQL's own facts."""

    database: str
    owner: str
    addresses: tuple[str, ...]  # of all members
    free_bytes: Mapping[str, int]  # by host
    unreachable: Mapping[str, str]  # why a host cannot log in to the source
    psql: str  # the command that opens a superuser's psql on the cluster's database


def problems(facts: Facts, target: Target, source: Any, *, replicates_back: bool) -> list[Problem]:
    """`source` has host, database and user."""
    detected = [*_network(target, source)]
    if facts["source"]:
        detected += _source(facts["source"], facts["cluster"], source, replicates_back=replicates_back)
        detected += _disk_space(facts["source"], target)
        if not facts["cluster"]["copied"]:
            detected += _wal_limit(facts["source"], source)
    return [*detected, *_cluster(facts["cluster"], target, source, replicates_back=replicates_back)]


def require(detected: Sequence[Problem]) -> None:
    if detected:
        lines = "".join(f"\n  {number}. {problem}" for number, problem in enumerate(detected, 1))
        raise RefusedError(
            f"The import cannot start yet. Nothing was changed.{lines}", hint="Then run the command again."
        )


def _network(target: Target, source: Any) -> list[Problem]:
    lines = [
        f"hostssl {source.database} {source.user} {address}/32 scram-sha-256" for address in target.addresses
    ]
    by_reason: dict[str, list[str]] = {}
    for host, reason in target.unreachable.items():
        by_reason.setdefault(_cause(reason), []).append(host)
    return [
        Problem(
            f"{listed(hosts)} cannot log in to {source}: {reason}.",
            {
                "pg_hba": "Add these lines to its pg_hba.conf, then run `SELECT pg_reload_conf()` there:"
                + "".join(f"\n        {line}" for line in lines),
                "login": f"Check the password of {source.user}.",
                "tls": "Copy the source's CA to every database host, and add ?sslrootcert=PATH to the URL. "
                "On a network that you trust, add ?sslmode=prefer instead.",
            }.get(_kind(reason))
            or f"Check listen_addresses of {source.host}, and firewalls. Every member must reach it.",
        )
        for reason, hosts in by_reason.items()
    ]


def _cause(reason: str) -> str:
    """libpq's message without the address, which differs by host."""
    return reason.rpartition("failed: ")[2].removeprefix("FATAL: ").strip().rstrip(".")


def _kind(reason: str) -> str:
    if "pg_hba.conf" in reason:
        return "pg_hba"
    if "certificate" in reason or "does not support SSL" in reason:
        return "tls"
    return "login" if "authentication failed" in reason else ""


def _source(old: Facts, new: Facts, source: Any, *, replicates_back: bool) -> list[Problem]:
    detected = []

    def check(condition: object, message: str, hint: str) -> None:
        if not condition:
            detected.append(Problem(message, hint))

    restart = "on the source, and restart it."
    check(
        old["version"] >= OLDEST,
        f"{source} runs a PostgreSQL version older than 10.",
        "Upgrade it to 10 or later.",
    )
    check(not old["standby"], f"{source.host} is a standby.", "Use the URL of its primary.")
    check(
        old["administrator"],
        f"{source.user} is not a superuser on {source.host}.",
        f"Use a superuser, or run on the source: ALTER ROLE {source.user} SUPERUSER",
    )
    check(
        old["wal_level"] == "logical",
        f"wal_level on {source.host} is {old['wal_level']}.",
        f"Run ALTER SYSTEM SET wal_level = logical {restart}",
    )
    for name, setting in (("slots", "max_replication_slots"), ("senders", "max_wal_senders")):
        check(
            old[f"free_{name}"] >= LANES,
            f"{source.host} has {old[f'free_{name}']} free replication {name}, and {LANES} are needed.",
            f"Raise {setting} {restart}",
        )
    check(
        not replicates_back or old["workers"] > 0,
        f"{source.host} has no logical replication workers, which a rollback needs.",
        f"Set max_logical_replication_workers to 4 {restart} Or import without a rollback: --one-way",
    )
    check(
        old["encoding"] != "SQL_ASCII",
        f"{source} has the encoding SQL_ASCII: its text may be in any encoding.",
        "Dump it, restore it into a database with the right encoding, and import that one.",
    )
    if names := old["unidentified"]:
        commands = "".join(f"\n        ALTER TABLE {name} REPLICA IDENTITY FULL;" for name in names)
        detected.append(
            Problem(
                f"{listed(names)} {_has(names)} no primary key that replication can use.",
                "Add one that is not deferrable. Or run this on the source, which slows down updates of "
                "large tables:" + commands,
            )
        )
    for role, in_database in old.get("always_writable", ()):
        scope = f' IN DATABASE "{source.database}"' if in_database else ""
        detected.append(
            Problem(
                f"The role {role} overrides default_transaction_read_only, so it could write to {source} "
                "after the cutover.",
                f"Run on the source: ALTER ROLE {role}{scope} RESET default_transaction_read_only",
            )
        )
    check(
        not old["large_objects"],
        f"{source} has {old['large_objects']} large objects, which cannot be replicated.",
        "Delete orphaned ones with `vacuumlo`, and move the others to a column of type bytea.",
    )
    if missing := sorted(set(old["extensions"]) - set(new["extensions"])):
        detected.append(
            Problem(
                f"The cluster lacks {listed(missing)}, which {source} uses.",
                f"Add `extensions: [{', '.join(missing)}]` to the application's description, "
                "then run: bulkhead converge databases",
            )
        )
    if missing := sorted(set(old["collations"]) - set(new["collations"])):
        detected.append(
            Problem(
                f"Columns of {source} have collations that the cluster lacks: {listed(missing)}.",
                'Change them on the source: ALTER TABLE ... ALTER COLUMN ... TYPE text COLLATE "und-x-icu"',
            )
        )
    return detected


def _wal_limit(old: Facts, source: Any) -> list[Problem]:
    """A slot that exceeds the source's limit is invalidated, and the import has to start again."""
    retention = old.get("wal_retention")
    seconds = old["size"] / COPIED_BYTES_PER_SECOND
    if not retention or (needed := retention["bytes_per_second"] * seconds) <= retention["bytes"]:
        return []
    return [
        Problem(
            f"{source.host} keeps {_retention(retention)}. The copy may take {duration(int(seconds))}.",
            "If it has enough disk space, run on the source:"
            f"\n        ALTER SYSTEM SET max_slot_wal_keep_size = '{math.ceil(2 * needed / 2**30)}GB';"
            "\n        SELECT pg_reload_conf();",
        )
    ]


def _retention(retention: Facts) -> str:
    limit = f"at most {byte_count(retention['bytes'])} of WAL for the import (max_slot_wal_keep_size)"
    if not retention["bytes_per_second"]:
        return limit
    return f"{limit}, which lasts about {duration(int(retention['bytes'] / retention['bytes_per_second']))}"


def _disk_space(old: Facts, target: Target) -> list[Problem]:
    needed = int(old["size"] * HEADROOM)
    return [
        Problem(
            f"{host} has {byte_count(free)} available, and the database needs {byte_count(needed)}.",
            "Enlarge its disk, or free some space.",
        )
        for host, free in target.free_bytes.items()
        if free < needed
    ]


def _cluster(new: Facts, target: Target, source: Any, *, replicates_back: bool) -> list[Problem]:
    detected = []
    if (content := new["content"]) and not new["copied"]:
        detected.append(
            Problem(
                f"The cluster's database {target.database} is not empty: {listed(content)}.",
                "If you do not need this data, delete it: "
                f"echo 'DROP OWNED BY \"{target.owner}\" CASCADE' | {target.psql}",
            )
        )
    if replicates_back and new["wal_level"] != "logical":
        detected.append(
            Problem(
                "The cluster cannot replicate changes back, so a rollback would be impossible.",
                f"Set `postgres_import_peers: [{source.host}]` in the inventory, as an IP address, then run: "
                "bulkhead converge databases\n      Or import without a rollback: --one-way",
            )
        )
    return detected


def notes(facts: Facts) -> list[str]:
    """Warnings that do not block the import."""
    old = facts["source"]
    messages = not_copied(old)
    if retention := old.get("wal_retention"):
        messages.append(
            f"The source keeps {_retention(retention)}. If the cluster falls further behind, the import has "
            "to start again."
        )
    # While a source decodes changes that it does not send, it responds after half of its own timeout.
    silent_seconds = old.get("sender_timeout_seconds", 0) / 2
    if 0 < (limit := facts["cluster"].get("receiver_timeout_seconds", 0)) <= silent_seconds:
        messages.append(
            f"A large transaction can stall the import: the source may be silent for {silent_seconds:g} s, "
            f"and the cluster disconnects after {limit:g} s. Set postgres_import_peers and run `bulkhead "
            "converge databases`, and keep the source's wal_sender_timeout at 60 s or less."
        )
    if old["patroni"]:
        messages.append(
            "Patroni manages the source, and drops replication slots that it does not know. Unless you "
            "already have, run on the source: patronictl edit-config --set 'ignore_slots=[{type: logical}]'"
        )
    before, after = _sort_order(old["collation"]), _sort_order(facts["cluster"].get("collation", "C"))
    if before != after:
        messages.append(
            f"The source sorts text by {old['collation']}, and the cluster by {after}. To keep the order, "
            f"create the cluster's database with `collation: {before}` first (docs/tuning.md#sort-order)."
            + "".join(f" That {effect}." for effect in hazards(before))
        )
    return messages


def sort_order_problems(facts: Facts, described: str | None) -> list[Problem]:
    """The default collation must not replace the source's, unless the description names it."""
    before, cluster = _sort_order(facts["source"]["collation"]), facts["cluster"]
    if described or cluster["copied"] or cluster.get("collation") != "und" or before == "und":
        return []
    return [
        Problem(
            f"The source sorts text by {facts['source']['collation']}, and the cluster by the default, und.",
            f"To keep the order, set `collation: {before}`, drop the cluster's empty database, and converge. "
            "To change it, set `collation: und`.",
        )
    ]


def _sort_order(locale: str) -> str:
    """The `collation` that is closest to a locale of the C library or ICU."""
    tag = locale.partition(".")[0].partition("@")[0].replace("_", "-")
    language, _, region = tag.partition("-")
    if language == "en" and "-" not in region:
        return "und"
    return "C" if tag == "POSIX" else tag


def not_copied(old: Facts) -> list[str]:
    """Notes on what is not copied from the source."""
    messages = []
    if names := old["unlogged"]:
        messages.append(f"Unlogged tables are not copied, and stay empty: {listed(names)}.")
    if names := old.get("extension_data"):
        messages.append(
            f"Rows in the tables of extensions are not copied or compared: {', '.join(names)}. Copy any that "
            "you added with pg_dump --data-only --table."
        )
    tables = [name for name, _ in old.get("tables", ())]
    homes = [name.rpartition(".")[0] for name in tables if name.endswith(".django_migrations")]
    if homes and "public" not in homes:
        messages.append(
            f"Django's tables are in the schema {listed(homes)}. Before the cutover, run in "
            f"`db.shell`: ALTER DATABASE NAME SET search_path = {homes[0]}, public"
        )
    if names := old.get("settings"):
        messages.append(
            f"Settings of the database and its roles are not copied: {', '.join(names)}. Show them with "
            "psql's \\drds, and set those that you need in the cluster with ALTER DATABASE ... SET."
        )
    return messages


def _has(names: Sequence[str]) -> str:
    return "has" if len(names) == 1 else "have"
