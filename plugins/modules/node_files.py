"""Ansible module behind bulkhead_files: writes any number of directories and files on a host.

Either all change, or none: if one cannot be written or its check fails, the earlier ones are restored. Files
are replaced atomically.
"""

from __future__ import annotations

import grp
import os
import pwd
import re
import shlex
import stat
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from ansible.module_utils.basic import AnsibleModule

ENTRY: dict[str, Any] = {
    "path": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["file", "directory", "absent"], "default": "file"},
    "content": {"type": "str"},
    "secret": {"type": "str", "no_log": True},  # content that no diff may show
    "owner": {"type": "str", "default": "root"},
    "group": {"type": "str", "default": "root"},
    "mode": {"type": "str", "default": "0644"},
    "validate": {"type": "str"},
    "block": {"type": "str"},
    "without": {"type": "str"},
    "keep": {"type": "bool", "default": False},
}

MARKS: dict[str, Any] = {name: {"type": "str", "required": True} for name in ("directory", "run")}

# Programs that read all files of a directory skip names that start with a dot.
NEW = ".{}.bulkhead-new"


FORMAT_FILE = "/var/lib/bulkhead/format"


class Refused(Exception):
    """The entry cannot be written. The message is one line with the path."""


@dataclass(frozen=True)
class Attributes:
    """Owner, group and mode. None: the user or group does not exist yet, which is possible in a dry run
    only."""

    uid: int | None
    gid: int | None
    mode: int

    def describe(self) -> dict[str, str]:
        return {
            "owner": _name_of(self.uid, lambda uid: pwd.getpwuid(uid).pw_name),
            "group": _name_of(self.gid, lambda gid: grp.getgrgid(gid).gr_name),
            "mode": f"{self.mode:04o}",
        }


def _name_of(number: int | None, lookup: Callable[[int], str]) -> str:
    if number is None:
        return "does not exist yet"
    try:
        return lookup(number)
    except KeyError:
        return str(number)


def attributes_of(status: os.stat_result) -> Attributes:
    return Attributes(status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode))


def refuse_newer(known: int, path: str = FORMAT_FILE) -> None:
    """Raises Refused if a newer Bulkhead has changed this host, because this one could misread its data."""
    stored = read(path)
    if stored and int(stored[0] or 1) > known:
        raise Refused(
            f"this host stores format {int(stored[0])} ({path}), and this Bulkhead knows formats up to "
            f"{known}. Use the version of Bulkhead that converged it last"
        )


class Node:
    """Writes entries, and records how to undo each of them."""

    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.check = bool(module.check_mode)
        self.undo: list[Callable[[], None]] = []
        self.changed_paths: list[str] = []
        self.diffs: list[dict[str, Any]] = []

    def apply(self, entry: dict[str, Any]) -> None:
        try:
            if (marks := self.module.params["marks"]) and not self.check:
                os.makedirs(marks["directory"], exist_ok=True)  # first, because the entry may be its parent
            self.resume(entry["path"])
            {"file": self.file, "directory": self.directory, "absent": self.absent}[entry["state"]](entry)
        except OSError as error:
            raise Refused(f"{entry['path']}: {error.strerror or error}") from error

    def mark_file(self, path: str) -> str | None:
        marks = self.module.params["marks"]
        return marks and os.path.join(marks["directory"], quote(path, safe=""))

    def resume(self, path: str) -> None:
        """Reports the path as changed if another run has marked it, because its handlers may not have run."""
        mark = self.mark_file(path)
        if mark and (stored := read(mark)) and stored[0].decode() != self.module.params["marks"]["run"]:
            self.note(path, {"prepared": f"{path}: an interrupted run changed it; its handlers run again\n"})

    def mark(self, path: str) -> None:
        """Records on disk, before the change, that this run owes the path's handlers."""
        if self.check or not (mark := self.mark_file(path)):
            return
        before = read(mark)
        run = self.module.params["marks"]["run"].encode()
        restore(mark, (run, Attributes(os.geteuid(), os.getegid(), 0o600)))
        self.undo.append(lambda: restore(mark, before))

    def roll_back(self) -> str:
        """Undoes all changes. Returns the failures, for the end of the error message."""
        left = []
        while self.undo:
            try:
                self.undo.pop()()
            except OSError as error:
                left.append(f"; could not restore {error.filename}: {error.strerror}")
        return "".join(left)

    def file(self, entry: dict[str, Any]) -> None:
        path = entry["path"]
        if entry["keep"] and os.path.lexists(path):
            return
        before = read(path)
        secret = entry["secret"] is not None
        text = entry["secret"] if secret else entry["content"] or ""
        old = before[0] if before else b""
        new = (
            with_block(path, old, entry["block"], text, entry["without"]) if entry["block"] else text.encode()
        )
        wanted = self.wanted(entry)
        if before is None or old != new:
            self.note(path, content_diff(path, None if before is None else old, new, secret))
            if not self.check:
                self.replace(path, new, wanted, entry["validate"], secret)
                self.undo.append(lambda: restore(path, before))
        if before and before[1] != wanted:
            self.note(path, attributes_diff(path, before[1], wanted))
            if not self.check and old == new:
                self.undo.append(lambda: set_attributes(path, before[1]))
                set_attributes(path, wanted)

    def replace(
        self, path: str, content: bytes, wanted: Attributes, validate: str | None, secret: bool
    ) -> None:
        directory = os.path.dirname(path)
        if not os.path.isdir(directory):
            raise Refused(f"{path}: the directory {directory} does not exist on this host; create it first")
        new = write_new(path, content, wanted)
        try:
            if validate:
                self.validated(path, new, validate, secret)
            os.replace(new, path)
        except BaseException:
            os.unlink(new)
            raise

    def validated(self, path: str, new: str, validate: str, secret: bool) -> None:
        if "%s" not in validate:
            raise Refused(f"{path}: validate must contain %s for the file: {validate}")
        code, out, err = self.module.run_command([word.replace("%s", new) for word in shlex.split(validate)])
        if code != 0:
            # The checker's output may quote the content.
            output = "its content is secret" if secret else (err or out).replace(new, path).strip()
            raise Refused(
                f"{path}: the new content failed to validate, nothing was changed (exit code {code}): "
                f"{output}"
            )

    def directory(self, entry: dict[str, Any]) -> None:
        path = entry["path"].rstrip("/")
        wanted = self.wanted(entry)
        missing = []
        ancestor = path
        while not os.path.lexists(ancestor):
            missing.append(ancestor)
            ancestor = os.path.dirname(ancestor)
        if not os.path.isdir(ancestor):
            raise Refused(f"{ancestor} is not a directory; check it, and move it away")
        if missing:
            self.note(entry["path"], state_diff(entry["path"], "absent", "directory"))
            for parent in () if self.check else reversed(missing):
                os.mkdir(parent, 0o700)
                self.undo.append(lambda parent=parent: os.rmdir(parent))
                set_attributes(parent, wanted)
            return
        before = attributes_of(os.stat(path))
        if before != wanted:
            self.note(entry["path"], attributes_diff(entry["path"], before, wanted))
            if not self.check:
                self.undo.append(lambda: set_attributes(path, before))
                set_attributes(path, wanted)

    def absent(self, entry: dict[str, Any]) -> None:
        path = entry["path"]
        if os.path.islink(path):  # removes the link and keeps its target
            target = os.readlink(path)
            self.remove(path, lambda: os.symlink(target, path))
        elif before := read(path):
            self.remove(path, lambda: restore(path, before))

    def remove(self, path: str, undo: Callable[[], None]) -> None:
        self.note(path, state_diff(path, "present", "absent"))
        if not self.check:
            os.unlink(path)
            self.undo.append(undo)

    def note(self, path: str, diff: dict[str, Any]) -> None:
        if path not in self.changed_paths:
            self.changed_paths.append(path)
            self.mark(path)
        self.diffs.append(diff)

    def wanted(self, entry: dict[str, Any]) -> Attributes:
        try:
            mode = int(entry["mode"], 8)
        except ValueError:
            raise Refused(f"{entry['path']}: mode {entry['mode']} is not an octal number") from None
        return Attributes(
            self.number_of(entry, "owner", lambda name: pwd.getpwnam(name).pw_uid),
            self.number_of(entry, "group", lambda name: grp.getgrnam(name).gr_gid),
            mode,
        )

    def number_of(self, entry: dict[str, Any], kind: str, lookup: Callable[[str], int]) -> int | None:
        try:
            return lookup(entry[kind])
        except KeyError:
            if self.check:
                return None  # an earlier task would have created it
            raise Refused(
                f"{entry['path']}: this host has no {kind} {entry[kind]}; create it first"
            ) from None


def read(path: str) -> tuple[bytes, Attributes] | None:
    """Content and attributes, or None without a file. Refuses links, which may point to files of others."""
    try:
        status = os.lstat(path)
    except (FileNotFoundError, NotADirectoryError):
        return None
    if stat.S_ISLNK(status.st_mode):
        raise Refused(f"{path} is a link to {os.readlink(path)}; remove it, and run this again")
    if not stat.S_ISREG(status.st_mode):
        raise Refused(f"{path} is not a regular file; check it, and move it away")
    with open(path, "rb") as file:
        return file.read(), attributes_of(status)


def write_new(path: str, content: bytes, wanted: Attributes) -> str:
    """Writes the content to a new file beside the old one, syncs it to disk, and returns its path."""
    new = os.path.join(os.path.dirname(path), NEW.format(os.path.basename(path)))
    if os.path.lexists(new):
        os.unlink(new)  # left by an interrupted run
    descriptor = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o600)
    try:
        with open(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            os.fchown(file.fileno(), wanted.uid, wanted.gid)
            os.fchmod(file.fileno(), wanted.mode)  # after the owner, because chown clears setuid
            os.fsync(file.fileno())
    except BaseException:
        os.unlink(new)
        raise
    return new


def restore(path: str, before: tuple[bytes, Attributes] | None) -> None:
    if before is None:
        os.unlink(path)
    else:
        os.replace(write_new(path, *before), path)


def set_attributes(path: str, wanted: Attributes) -> None:
    os.chown(path, wanted.uid, wanted.gid)
    os.chmod(path, wanted.mode)


def with_block(path: str, old: bytes, name: str, text: str, without: str | None = None) -> bytes:
    """The old content with the block replaced, or appended if it is new."""
    begin, end = f"# BEGIN {name}", f"# END {name}"
    lines = old.decode(errors="surrogateescape").splitlines()
    if without:
        lines = [line for line in lines if not re.match(without, line)]
    block = [begin, *text.strip("\n").splitlines(), end]
    first, last = (lines.index(mark) if mark in lines else None for mark in (begin, end))
    if first is None and last is None:
        lines += block
    elif first is None or last is None or last < first:
        raise Refused(
            f"{path}: the lines '{begin}' and '{end}' are incomplete or in the wrong order; correct them"
        )
    else:
        lines[first : last + 1] = block
    return ("\n".join(lines) + "\n").encode(errors="surrogateescape")


def content_diff(path: str, old: bytes | None, new: bytes, secret: bool) -> dict[str, Any]:
    if secret:
        return {"prepared": f"{path}: {'is new' if old is None else 'changes'}; its content is secret\n"}
    return {
        "before_header": path if old is not None else f"{path} (missing)",
        "after_header": path,
        "before": (old or b"").decode(errors="replace"),
        "after": new.decode(errors="replace"),
    }


def attributes_diff(path: str, before: Attributes, after: Attributes) -> dict[str, Any]:
    old, new = before.describe(), after.describe()
    names = [name for name in old if old[name] != new[name]]
    return {
        "before": {"path": path, **{name: old[name] for name in names}},
        "after": {"path": path, **{name: new[name] for name in names}},
    }


def state_diff(path: str, before: str, after: str) -> dict[str, Any]:
    return {"before": {"path": path, "state": before}, "after": {"path": path, "state": after}}


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "files": {"type": "list", "elements": "dict", "required": True, "options": ENTRY},
            "format": {"type": "int", "required": True},
            "marks": {"type": "dict", "options": MARKS},
        },
        supports_check_mode=True,
    )
    node = Node(module)
    invocation = {
        "invocation": {"module_args": {"files": [entry["path"] for entry in module.params["files"]]}}
    }
    try:
        refuse_newer(module.params["format"])
        for entry in module.params["files"]:
            node.apply(entry)
    except Refused as refused:
        module.fail_json(msg=f"{refused}{node.roll_back()}", **invocation)
    except BaseException:
        node.roll_back()
        raise
    diff = {"diff": node.diffs} if module._diff else {}
    module.exit_json(changed=bool(node.changed_paths), changed_paths=node.changed_paths, **diff, **invocation)


if __name__ == "__main__":
    main()
