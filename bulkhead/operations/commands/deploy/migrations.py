"""Finds the migrations that a deploy applies: from Django if a host has the release, or else by file name."""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Collection, Mapping, Sequence

from bulkhead.cluster.connections import Connections
from bulkhead.config.description.application import Application
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.errors import HostError
from bulkhead.operations.commands.deploy import restore_warning
from bulkhead.operations.commands.deploy.plan import DeployPlan
from bulkhead.operations.releases.migrations import MAX_LISTED, by_app, is_migration
from bulkhead.operations.releases.store.local import manifest_of

# Prints "= RELEASE", then the release's migration files. A release that is not on the host has none.
LIST = (
    'cd {directory}/releases || exit 0; for each in {releases}; do echo "= $each"; '
    "(cd \"$each/app\" 2>/dev/null && find . -path '*/migrations/*.py'); done; true"
)

NEW = "    new: "
_NONE = "    no new migrations"


def parse(output: str) -> dict[str, set[str]]:
    """Migration files by release, from the output of LIST."""
    files: dict[str, set[str]] = {}
    release = ""
    for line in output.splitlines():
        if line.startswith("= "):
            release = line.removeprefix("= ")
        elif is_migration(path := line.removeprefix("./")):
            files.setdefault(release, set()).add(path)
    return files


def new_lines(
    new: Collection[str] | None, old: Collection[str], risks: Mapping[str, Sequence[str]] | None = None
) -> list[str]:
    """Returns lines for the plan. `new` is None if the release's files are not known yet."""
    if new is None:
        return ["    new migrations are unknown until the release is uploaded"]
    paths, risks = sorted(set(new) - set(old)), _in_use(risks, old)
    apps = [posixpath.basename(path.rpartition("/migrations/")[0]) or "." for path in paths]
    return _lines({path: risks.get(path, ()) for path in paths}, apps)


def _in_use(risks: Mapping[str, Sequence[str]] | None, old: Collection[str]) -> dict[str, Sequence[str]]:
    """Returns the risks without those of old migrations, and of new apps, whose tables are not in use."""
    known_apps = set(map(posixpath.dirname, old))
    return {
        path: lines if posixpath.dirname(path) in known_apps and path not in old else ()
        for path, lines in (risks or {}).items()
    }


def _lines(risks: Mapping[str, Sequence[str]], apps: Sequence[str]) -> list[str]:
    """`risks` has every new migration. Many are counted, and only the risky ones are named."""
    are_many = len(risks) > MAX_LISTED
    lines = [f"{NEW}{by_app(apps)}"] if are_many else []
    for migration, own in risks.items():
        if own or not are_many:
            lines.append(f"    among them: {migration}" if are_many else f"{NEW}{migration}")
            lines += [f"      {risk}" for risk in own]
    return lines or [_NONE]


def _pending_lines(
    pending: Sequence[str], old: Collection[str], risks: Mapping[str, Sequence[str]] | None
) -> list[str]:
    """`pending`: as `app.0002_name`. Only the source's own migrations have known risks."""
    by_migration, risks = {}, _in_use(risks, old)
    for migration in pending:
        # An app's label need not be the name of its directory.
        label, _, name = migration.partition(".")
        paths = [path for path in risks if path.endswith(f"/{name}.py")]
        paths = [path for path in paths if label in path.split("/")] or paths
        by_migration[migration] = [risk for path in paths for risk in risks[path]]
    return _lines(by_migration, [migration.partition(".")[0] for migration in pending])


def added(
    inventory: Inventory,
    connections: Connections,
    application: Application,
    plan: DeployPlan,
    *,
    from_work_tree: bool,
    ask_django: Callable[[str, str], list[str] | None] | None = None,
) -> list[str]:
    """Returns lines for the plan; none if no migration runs. `ask_django` takes a host and a release."""
    if not plan.migrate:
        return []
    candidates = (plan.nodes[plan.migrate_on], *plan.nodes.values())
    node = min(candidates, key=lambda node: bool(node.missed))  # the first that has the live release
    host = inventory.host(node.host)
    directory = host.literal("release_directory", f"/srv/{application.name}")
    releases = [release for release in (node.current, plan.target.id) if release]
    try:
        result = connections.run(host, LIST.format(directory=directory, releases=" ".join(releases)))
    except HostError as error:
        return [f"    cannot list the new migrations: {error.reason}"]
    files = parse(result.stdout)
    new: Collection[str] | None = files.get(plan.target.id)
    if new is None and plan.target.id in node.sha256:
        new = ()
    manifest = manifest_of(store_of(inventory), plan.target.id)
    if new is None and manifest and (from_work_tree or manifest.migration_risks is not None):
        new = manifest.migrations
    lines = new_lines(new, files.get(str(node.current), ()), manifest.migration_risks if manifest else None)
    if node.current is None and new and len(new) > 1:  # the first release
        lines = [f"{NEW}all that the database lacks. The source has {len(new)}, without its libraries"]
    servers = [other.host for other in candidates if other.has_pools and plan.target.id in other.sha256]
    pending = ask_django(servers[0], plan.target.id) if ask_django and servers else None
    if pending is not None:
        lines = _pending_lines(
            pending, files.get(str(node.current), ()), manifest.migration_risks if manifest else None
        )
    elif node.current and new is not None:
        lines = [line for line in lines if line != _NONE] or [f"{_NONE} in the source"]
        hint = "" if servers else f". To ask Django, run: {inventory.command_line('app.check')}"
        lines.append(f"    those of libraries are not known{hint}")
    has_new = any(line.startswith(NEW) for line in lines)
    return lines + (restore_warning.warnings(inventory, connections) if has_new else [])
