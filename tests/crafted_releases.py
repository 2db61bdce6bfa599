"""Input for `release receive` that no build would produce."""

import hashlib
import io
import json
import tarfile

from compression import zstd

from bulkhead.node.layers import Entry, header, identity, name_of

RELEASE = "c" * 12
Member = tuple[tarfile.TarInfo, bytes]


def member(name: str, content: str = "", **fields: object) -> Member:
    info = tarfile.TarInfo(name)
    for field, value in {"size": len(content), **fields}.items():
        setattr(info, field, value)
    return info, content.encode()


def link(name: str, target: str) -> Member:
    return member(name, type=tarfile.SYMTYPE, linkname=target)


def upload(*members: Member) -> bytes:
    """The order and one layer, whose name matches its files and links."""
    entries = []
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w") as archive:
        for info, content in members:
            archive.addfile(info, io.BytesIO(content))
            if info.issym():
                entries.append(Entry(info.name, "l", 0, info.linkname))
            else:
                kind = "x" if info.mode & 0o111 else "f"
                entries.append(Entry(info.name, kind, info.size, hashlib.sha256(content).hexdigest()))
    name, layer = name_of(entries), zstd.compress(packed.getvalue())
    order = json.dumps({"sha256": identity([name]), "layers": {name: 1}})
    return f"{order}\n".encode() + header(name, len(layer)) + layer


def escapes(directory: str) -> dict[str, list[Member]]:
    """Each must be refused. Some try to write `trace` in that directory, or to get its file `secret`."""
    return {
        "parent path": [member(f"{'../' * 20}{directory}/trace", "x")],
        "absolute path": [member(f"{directory}/trace", "x")],
        "file below a link": [link("app/out", directory), member("app/out/trace", "x")],
        "symbolic link": [link("app/secret", f"{directory}/secret")],
        "hard link": [member("app/secret", type=tarfile.LNKTYPE, linkname=f"{directory}/secret")],
        "device": [member("app/null", type=tarfile.CHRTYPE, devmajor=1, devminor=3)],
        "pipe": [member("app/pipe", type=tarfile.FIFOTYPE)],
        "linked record": [link("received.json", "release.json")],
        "own environment": [member("etc/environment", "A=1")],
        "own settings": [member("settings.json", "{}")],
    }
