"""Runs the build program: sends it the changed source, shows its steps, and stores the layers it sends."""

import contextlib
import gzip
import hashlib
import io
import json
import os
from collections.abc import Generator, Mapping, Sequence
from pathlib import Path
from typing import Any

from bulkhead.cluster.connections import Connections, Result
from bulkhead.cluster.programs import Program
from bulkhead.config.inventory import Host
from bulkhead.errors import CommandError, HostError
from bulkhead.node.build_unit import TIMEOUT_SECONDS
from bulkhead.node.layers import header
from bulkhead.operations.releases.build import unit
from bulkhead.operations.releases.build.inputs import source_layers
from bulkhead.operations.releases.build.source import SourceFile
from bulkhead.operations.releases.failure import build_failure
from bulkhead.operations.releases.manifest import Say, layer_file
from bulkhead.status.units import byte_count

ON_BUILDER = Program("build-release")
# Sending a source up to this size is faster than asking what the builder lacks.
SMALL_SOURCE_BYTES = 200_000
LARGE_UPLOAD_BYTES = 5_000_000  # takes long enough to be announced


class Session:
    def __init__(
        self, connections: Connections, builder: Host, store: Path, say: Say, gateway: Program | None = None
    ) -> None:
        self._connections, self._gateway = connections, gateway
        self.builder, self.store, self.say = builder, store, say
        self.downloaded: dict[str, str] = {}  # the SHA-256 of each layer's file, by the layer's name

    def run(
        self,
        command: str,
        order: Mapping[str, Any],
        problem: str,
        files: Sequence[SourceFile] = (),
        properties: Sequence[str] = (),
    ) -> Any:
        """Returns the command's result. The order may contain secrets, so it goes to standard input."""
        source = source_layers(files)
        missing = list(source)
        if sum(len(file.content) for file in files) > SMALL_SOURCE_BYTES:
            missing = self._call("missing", _line({"source": missing}), problem, properties)
        request = [_line({**order, "source": list(source)})]
        for name in missing:
            content = gzip.compress(source[name], compresslevel=1)
            request += [header(name, len(content)), content]
        if (size := sum(map(len, request))) > LARGE_UPLOAD_BYTES:
            self.say(f"  {'':8}uploading {byte_count(size)} of the source")
        return self._call(command, b"".join(request), problem, properties)

    def _call(self, command: str, request: bytes, problem: str, properties: Sequence[str]) -> Any:
        builder = self.builder
        results: list[Any] = []
        line = unit.command_line(builder, ON_BUILDER.argv(command), TIMEOUT_SECONDS, properties)
        line = self._gateway.as_root(command) if self._gateway else f"sudo -n -- {line}"
        try:
            with contextlib.closing(self._reader(results)) as reader:
                next(reader)
                self._connections.follow(
                    builder,
                    line,
                    reader.send,
                    input=io.BytesIO(request),
                    seconds=TIMEOUT_SECONDS,
                    shown=f"{ON_BUILDER} {command}",
                )
        except CommandError as error:
            hint = "No host was changed. Fix the cause, then deploy again."
            raise unit.memory_error(builder, problem, Result("", error.output, error.code)) or build_failure(
                builder, problem, error.output, action=command, hint=hint
            ) from None
        if not results:
            raise HostError(builder.name, f"{problem}: the build sent no result.", hint="Deploy again.")
        return results[0]

    def _reader(self, results: list[Any]) -> Generator[None, bytes]:
        """Takes the program's output in pieces of any size."""
        data = b""
        while True:
            while b"\n" not in data:
                data += yield
            line, _, data = data.partition(b"\n")
            event = None
            with contextlib.suppress(ValueError):  # such as a greeting of the login shell
                event = json.loads(line)
            match event:
                case {"layer": str(name), "bytes": int(size), "sha256": str(sha256)}:
                    data = yield from self._download(name, size, sha256, data)
                case {"step": str(step), "running": True, "seconds": seconds}:
                    self.say(f"  {'':8}{step} is running ({seconds:.0f} s)")
                case {"step": str(step), "seconds": seconds}:
                    self.say(f"{seconds:7.1f} s {step}")
                case {"note": str(note)}:
                    self.say(f"  {'':8}{note}")
                case {"result": result}:
                    results.append(result)

    def _download(self, name: str, left: int, sha256: str, data: bytes) -> Generator[None, bytes, bytes]:
        """Stores a layer that starts with `data`. Returns the output that follows it."""
        target, digest = self.store / layer_file(name, sha256), hashlib.sha256()
        part = target.with_name(f".{name}.{os.getpid()}.part")
        try:
            with part.open("wb") as file:
                while left > 0:
                    data = data or (yield)
                    chunk, data = data[:left], data[left:]
                    digest.update(chunk)
                    left -= file.write(chunk)
            if digest.hexdigest() != sha256:
                raise HostError(
                    self.builder.name,
                    f"a layer was corrupted during the download: its sha256 is {digest.hexdigest()}, "
                    f"not {sha256}.",
                    hint="Deploy again.",
                )
            part.replace(target)
        finally:
            part.unlink(missing_ok=True)
        self.downloaded[name] = sha256
        return data


def _line(order: Mapping[str, Any]) -> bytes:
    return json.dumps(order).encode() + b"\n"
