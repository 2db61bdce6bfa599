"""Copies existing files into the object store. It never changes their source."""

import tarfile
import tempfile
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from bulkhead.cluster.bucket import SourceBucket
from bulkhead.cluster.connections import COMMAND_TIMEOUT_SECONDS, Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Probe, last_line
from bulkhead.cluster.volume_backups import stored_volume
from bulkhead.config.filers import path_of
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.uploads import GROUP
from bulkhead.errors import Error, FailedError, RefusedError, SettingsError
from bulkhead.node.object_stores.garage_member import IMPORTED
from bulkhead.operations.commands.uploads.sources import BucketSource, DirectorySource
from bulkhead.operations.releases import checkout
from bulkhead.operations.releases.manifest import PROGRAM as RELEASE
from bulkhead.operations.skeleton import playbooks
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.object_stores import MEMBER
from bulkhead.status.units import byte_count
from bulkhead.terminal.screen import Steps

COPY_SECONDS = 48 * 3600
PROGRESS_SECONDS = 15
_COPIES = 3  # of each file
BATCH_BYTES, BATCH_FILES = 256 * 10**6, 1000
ARCHIVE, STAGING = "/var/lib/bulkhead/import.tar", "/var/lib/bulkhead/import"
UNPACK = (
    f"set -e; trap 'rm -rf {ARCHIVE} {STAGING}' EXIT; rm -rf {STAGING}; mkdir -m 700 {STAGING}; "
    f"tar --extract --no-same-owner --file {ARCHIVE} --directory {STAGING}"
)
# Whether the live release would use the object store. It connects to nothing.
TRY_STORAGE = (
    *("env", 'UPLOADS_S3_OPTIONS={"querystring_auth": false}', "UPLOADS_URL=/trial/", "python", "-c"),
    "from django.core.files.storage import default_storage as storage\n"
    "assert storage.url('a') == '/trial/a', 'its default storage is not bulkhead_storage.Storage'",
)
GUIDE = "See docs/files.md, Move existing uploads in."


def operate(
    operation: Operation, connections: Connections, directory: str | None, bucket: SourceBucket | None = None
) -> None:
    """With a `bucket`, `directory` is its URL."""
    if not operation.inventory.hosts(GROUP):
        raise SettingsError(f"The inventory has no group {GROUP}.", hint=GUIDE)
    if directory is None:
        _move_volume(operation, connections)
    elif bucket:
        _send(operation, connections, BucketSource(bucket, operation.say))
    else:
        _send(operation, connections, DirectorySource(directory, operation.say))


def _move_volume(operation: Operation, connections: Connections) -> None:
    inventory = operation.inventory
    if not (volume := stored_volume(inventory)):
        raise SettingsError(
            "The inventory still keeps the uploads elsewhere.",
            hint=f"Remove the volume of `application.media` from `volumes`, without a converge. {GUIDE}",
        )
    source = f"{path_of(volume)}/media"
    host = _host_with(inventory, connections, source)
    if not connections.run(host, f"test -e {IMPORTED}.done", check=False).code:
        # Another copy would bring back the files that users have deleted since.
        operation.has_nothing_to_do(f"Nothing to do: {source} on {host.name} has been imported.")
        return
    _require_capable_release(inventory, connections, host)
    playbooks.check()
    project = checkout.current(inventory, connections)
    operation.say(
        f"Move the uploads of {inventory.environment_name} to its object store ({_size(connections, host)}):"
    )
    titles = (
        f"copy {source}",
        "converge, which switches the application",
        "copy what was uploaded meanwhile",
    )
    operation.say("\n".join(f"  {title}" for title in titles))
    if not operation.confirm("Import?"):
        return
    steps = Steps(len(titles))
    with (
        operation.locked(connections) as actions,
        operation.record(),
        project.applied(operation.name, operation.say),
    ):
        steps.step(titles[0], host=host.name)
        _copy(actions, connections, host, source, steps)
        for store in inventory.hosts(GROUP):
            actions.run(store, f"touch {IMPORTED}", timeout_seconds=COMMAND_TIMEOUT_SECONDS)
        steps.step(titles[1])
        playbooks.play(operation, connections, "load_balancers")  # first, so that new URLs work at once
        playbooks.play(operation, connections, "site", ["--skip-tags", "preflight"])
        steps.step(titles[2], host=host.name)
        _copy(actions, connections, host, source, steps)
        actions.run(host, f"touch {IMPORTED}.done", timeout_seconds=COMMAND_TIMEOUT_SECONDS)
    operation.say(
        f"The object store has {_size(connections, host)}. You can now delete {source} on {host.name}."
    )


def _host_with(inventory: Inventory, connections: Connections, directory: str) -> Host:
    for host in inventory.hosts("app_servers"):
        if (
            host in inventory.hosts(GROUP)
            and not connections.run(host, f"test -d {directory}", check=False).code
        ):
            return host
    raise RefusedError(
        f"No application server in {GROUP} has the directory {directory}.",
        hint="To import files from this machine, run: "
        + inventory.command_line("uploads.import", "DIRECTORY"),
    )


def _require_capable_release(inventory: Inventory, connections: Connections, host: Host) -> None:
    if (trial := RELEASE.run(connections, host, "run", *TRY_STORAGE, check=False)).code:
        raise RefusedError(
            f"The live release cannot use the object store: {last_line(trial.stderr)}",
            hint=f"Run `{inventory.command_line('deploy')}` first, "
            f"while the inventory still has the volume. {GUIDE}",
        )


def _copy(actions: Actions, connections: Connections, host: Host, source: str, steps: Steps) -> None:
    pool = ThreadPoolExecutor(1)
    copy = pool.submit(
        MEMBER.of(host.suffix).run, actions, host, "import", "--live", source, seconds=COPY_SECONDS
    )
    pool.shutdown(wait=False)  # Ctrl-C must not wait for it
    while wait([copy], PROGRESS_SECONDS).not_done:
        steps.note(_size(connections, host))
    copy.result()


def _size(connections: Connections, host: Host) -> str:
    result = MEMBER.of(host.suffix).run(connections, host, "size", check=False)
    if result.code:
        raise FailedError(
            f"The object store on {host.name} is not ready: {last_line(result.stderr)}",
            hint="Run: bulkhead status",
        )
    files, size = map(int, result.stdout.split())
    return f"{files:,} files, {byte_count(size)}"


def _send(operation: Operation, connections: Connections, source: BucketSource | DirectorySource) -> None:
    host, files = operation.inventory.hosts(GROUP)[-1], source.files()
    operation.say(
        f"Copy {len(files):,} files, {byte_count(sum(files.values()))} from {source.name} to the object "
        f"store of {operation.inventory.environment_name}, which has {_size(connections, host)}. "
        "None is overwritten."
    )
    _require_space(operation, connections, host, sum(files.values()))
    if not operation.confirm("Import?"):
        return
    all_batches = list(batches(files))
    steps = Steps(len(all_batches))
    with operation.locked(connections) as actions, operation.record():
        for batch in all_batches:
            steps.step(f"{len(batch)} files, from {batch[0]}", host=host.name)
            _upload(connections, host, source, batch)
            _import_upload(operation, actions, host)
    operation.say(f"Imported and verified {len(files):,} files.")


def _upload(
    connections: Connections, host: Host, source: BucketSource | DirectorySource, names: list[str]
) -> None:
    with tempfile.NamedTemporaryFile() as file:
        with tarfile.open(file.name, "w", dereference=True) as archive:
            for name in names:
                source.add_to(archive, name)
        connections.put(host, Path(file.name), ARCHIVE, mode=0o600, timeout_seconds=COPY_SECONDS)


def _import_upload(operation: Operation, actions: Actions, host: Host) -> None:
    command = f"{UNPACK}; {MEMBER.of(host.suffix).command('import', STAGING)}"
    result = actions.run(host, command, timeout_seconds=COPY_SECONDS, check=False)
    if result.code:
        raise FailedError(
            f"The import stopped: {last_line(result.stderr)}",
            hint=f"If a stored file has its name, rename it. Then run: {operation.command}",
        )


def _require_space(operation: Operation, connections: Connections, member: Host, size: int) -> None:
    """An interrupted import may have stored some of the files already."""
    hosts = operation.inventory.hosts(GROUP)
    stored = int(MEMBER.of(member.suffix).run(connections, member, "size").stdout.split()[1])
    needed = 2 * (size - stored) * min(len(hosts), _COPIES) // len(hosts)
    rooms = connections.map_hosts(
        hosts, lambda host: Probe("room").run(connections, host, "/var/lib/garage", seconds=60)
    )
    for name, room in rooms.items():
        if not isinstance(room, Error) and int(room.stdout) < needed:
            raise RefusedError(
                f"{name} has {byte_count(max(int(room.stdout), 0))} of disk above its reserve, and these "
                f"files need {byte_count(needed)} there, with their backup.",
                hint="Enlarge the disks, or keep the uploads in a bucket (docs/files.md).",
            )


def batches(files: Mapping[str, int]) -> Iterator[list[str]]:
    """So that the host needs little temporary space."""
    batch: list[str] = []
    total = 0
    for name, size in files.items():
        if batch and (total + size > BATCH_BYTES or len(batch) == BATCH_FILES):
            yield batch
            batch, total = [], 0
        batch.append(name)
        total += size
    if batch:
        yield batch
