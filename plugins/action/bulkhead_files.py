"""Writes any number of directories and files on a host in one task. Either all change, or none.

Each task costs a process on the controller for each host, even without changes, so a role should write all
its files in one. The controller renders the templates, as `ansible.builtin.template` does, and one call of
`node_files` (plugins/modules) writes the differences. adr/0015 has the reasons.

    files  a list of entries, which may contain lists

An entry:

    path        path on the host, or a list of paths
    directory   true: create a directory and its missing parents
    absent      true: remove the file
    template    template to render; `vars` are for this template only
    source      file of the role to copy
    content     the text
    programs    true: install the archive of bulkhead/node first; the filter `node_programs` gives this entry
    owner, group  default: root
    mode        required, as text
    validate    command that checks the new file (%s is its path) before it is used; not in a dry run
    block       write the content between two markers of this name, and keep the rest of the file
    without     with `block`: remove lines that match this regular expression at their start
    keep        true: do not change an existing file
    secret      true: show the content in no diff and no log
    when        false: skip this entry
    notify      handlers to notify if this entry changes; the task's own `notify` is for any change

`changed_paths` in the result lists the changed paths. In a play that ends with `bulkhead_checkpoint`, a path
also counts as changed if an interrupted run has changed it.
"""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import quote

from ansible import constants
from ansible.errors import AnsibleActionFail, AnsibleError, AnsibleUndefinedVariable
from ansible.plugins.action import ActionBase
from ansible.template import trust_as_template

from bulkhead import FORMAT
from bulkhead.cluster import archive, recording
from bulkhead.cluster.recording import UNCOVERED, Check
from bulkhead.config.places import FILES
from bulkhead.node.probes.converged import UNAPPLIED, digest, result_of

KINDS = ("directory", "absent", "template", "source", "content", "programs")
CONTROLLER_FIELDS = ("vars", "when", "notify")
MODULE_FIELDS = ("path", "owner", "group", "mode", "validate", "block", "without", "keep")
NAMES = {*KINDS, *CONTROLLER_FIELDS, *MODULE_FIELDS, "secret"}


class ActionModule(ActionBase):
    _requires_connection = True
    _supports_check_mode = True
    _VALID_ARGS = frozenset(("files",))

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        entries = [entry for entry in _entries(self._task.args.get("files")) if entry.get("when", True)]
        programs = [entry["path"] for entry in entries if entry.get("programs")][:1]
        entries = [entry for entry in entries if not entry.get("programs")]
        files = [self._file(entry, task_vars or {}) for entry in entries]
        if task_vars and recording.directory():
            checks = [*map(_check, files)]
            checks += [
                Check("output of", archive.verification(), result_of(0, archive.digest())) for _ in programs
            ]
            checks += [Check(UNCOVERED, entry["path"]) for entry in entries if _is_from_project(entry)]
            recording.add(task_vars["ansible_play_name"], task_vars["inventory_hostname"], checks)
        # Ansible would log the files' contents on the host, and recognizes no secret of several lines there.
        variables = {**(task_vars or {}), "ansible_no_target_syslog": True}
        arguments: dict[str, Any] = {"files": files, "format": FORMAT}
        run = Path(constants.DEFAULT_LOCAL_TMP)  # its name is unique
        if self._has_checkpoint():
            arguments["marks"] = {"directory": str(UNAPPLIED), "run": run.name}
        is_installing = bool(programs) and self._install_programs(variables)
        result.update(self._execute_module("node_files", module_args=arguments, task_vars=variables))
        if "marks" in arguments and result.get("changed") and not self._task.check_mode:
            recording.marks_flag(run, variables["inventory_hostname"]).touch()
        if is_installing and not result.get("failed"):
            result.update(changed=True, changed_paths=[*programs, *result.get("changed_paths", ())])
            if self._task.diff:
                result["diff"] = [
                    {"prepared": f"{programs[0]}: version {archive.digest()}\n"},
                    *result.get("diff", ()),
                ]
        # Ansible notifies the task's handlers after the task, so those of changed entries are added here.
        changed = set(result.get("changed_paths", ()))
        handlers = [
            name for entry in entries if entry["path"] in changed for name in _as_list(entry.get("notify"))
        ]
        if handlers:
            self._task.notify = list(dict.fromkeys([*(self._task.notify or []), *handlers]))
        return result

    def _has_checkpoint(self) -> bool:
        """Whether the play will remove this task's marks. An operator's own play may have no checkpoint."""
        last = (task for block in self._task.get_play().post_tasks for task in block.get_tasks())
        return not self._task.delegate_to and any(task.action == "bulkhead_checkpoint" for task in last)

    def _install_programs(self, task_vars: Mapping[str, Any]) -> bool:
        """Returns whether the host lacked this version. A dry run only stores it, for the roles' probes."""
        host = self._task.delegate_to or task_vars.get("inventory_hostname")
        # Ansible removes this directory at the end of the run.
        done = Path(constants.DEFAULT_LOCAL_TMP) / f"bulkhead-programs-{quote(str(host), safe='')}"
        if done.exists():
            return False
        is_missing = (
            archive.digest() not in self._low_level_execute_command(archive.verification())["stdout"].split()
        )
        if is_missing:
            # Refuses a host with data of a newer Bulkhead, before its programs change.
            allowed = self._execute_module(
                "node_files", module_args={"files": [], "format": FORMAT}, task_vars=task_vars
            )
            if allowed.get("failed"):
                raise AnsibleActionFail(allowed["msg"])
            program = archive.upload("store" if self._task.check_mode else "install")
            upload = self._low_level_execute_command(archive.RECEIVE, in_data=program.encode())
            if upload["rc"]:
                reason = (upload["stderr"] or upload["stdout"]).strip()[-500:]
                raise AnsibleActionFail(
                    f"Cannot install Bulkhead's programs in {archive.directory()}: {reason}"
                )
        done.touch()
        return is_missing

    def _file(self, entry: Mapping[str, Any], task_vars: Mapping[str, Any]) -> dict[str, Any]:
        """The entry for the module: with its content, and without the fields for the controller."""
        fields = {name: entry[name] for name in MODULE_FIELDS if name in entry}
        if entry.get("directory"):
            return {**fields, "state": "directory"}
        if entry.get("absent"):
            return {**fields, "state": "absent"}
        try:
            content = self._content(entry, task_vars)
        except (AnsibleError, OSError, UnicodeDecodeError) as error:
            if entry.get("secret") and not isinstance(error, AnsibleUndefinedVariable):
                # A filter's error may quote the secret value.
                raise AnsibleActionFail(f"{entry['path']}: cannot render its secret content") from None
            raise AnsibleActionFail(f"{entry['path']}: {error}") from error
        return {**fields, "secret" if entry.get("secret") else "content": content}

    def _content(self, entry: Mapping[str, Any], task_vars: Mapping[str, Any]) -> str:
        if "content" in entry:
            return str(entry["content"])
        if "source" in entry:
            return Path(self._find_needle("files", entry["source"])).read_text(encoding="utf-8")
        template = self._find_needle("templates", entry["template"])
        directories = [
            *task_vars.get("ansible_search_path", []),
            self._loader.get_basedir(),
            Path(template).parent,
        ]
        templar = self._templar.copy_with_new_env(
            searchpath=[
                str(path) for directory in directories for path in (Path(directory, "templates"), directory)
            ],
            available_variables={
                # ansible-core 2.23 removes this setting.
                "ansible_managed": getattr(constants, "DEFAULT_MANAGED_STR", "Ansible managed"),
                **task_vars,
                **entry.get("vars", {}),
            },
        )
        text = trust_as_template(self._loader.get_text_file_contents(template))
        rendered = templar.template(text, escape_backslashes=False, overrides={"trim_blocks": True})
        return "" if rendered is None else str(rendered)


def _check(file: Mapping[str, Any]) -> Check:
    """The check that passes while the module has nothing to do for this entry."""
    path, state = file["path"], file.get("state")
    if state == "absent" or file.get("keep"):
        return Check("path", path, state or "present")
    attributes = f"{file.get('owner', 'root')} {file.get('group', 'root')} {int(file['mode'], 8):04o}"
    if state == "directory":
        return Check("directory", path, attributes)
    if "block" in file:
        return Check("file", path)
    return Check("file", path, f"{attributes} {digest(file.get('secret', file.get('content')))}")


def _is_from_project(entry: Mapping[str, Any]) -> bool:
    """Whether the entry reads one of the operator's files, which may use any variable or other file."""
    name = Path(entry.get("template") or entry.get("source") or "")
    own = (FILES / "roles", FILES / "templates")
    return name.is_absolute() and not any(name.resolve().is_relative_to(directory) for directory in own)


def _entries(files: Any) -> Iterator[Mapping[str, Any]]:
    """The entries, one for each path."""
    if not isinstance(files, list):
        raise AnsibleActionFail(f"files must be a list of entries, not {type(files).__name__}")
    for entry in files:
        if isinstance(entry, list):
            yield from _entries(entry)
        elif isinstance(entry, Mapping) and isinstance(entry.get("path"), list):
            yield from _entries([{**entry, "path": path} for path in entry["path"]])
        else:
            _validate(entry)
            yield entry


def _validate(entry: Any) -> None:
    """Raises AnsibleActionFail for an invalid entry. The message never shows content, which may be secret."""
    if not isinstance(entry, Mapping) or not isinstance(entry.get("path"), str):
        raise AnsibleActionFail("each entry of files must be a mapping with a path")
    path = entry["path"]
    unknown = sorted(set(entry) - NAMES)
    if unknown:
        raise AnsibleActionFail(f"{path}: unknown fields {', '.join(unknown)}; see bulkhead_files.py")
    for name in ("directory", "absent", "keep", "secret", "when", "programs"):
        if not isinstance(entry.get(name, False), bool):
            raise AnsibleActionFail(f"{path}: {name} must be true or false, not {entry[name]!r}")
    kinds = [name for name in KINDS if entry.get(name, False) is not False]
    if len(kinds) != 1:
        given = " and ".join(kinds) or "none"
        raise AnsibleActionFail(f"{path}: set one of {', '.join(KINDS)}, not {given}")
    if kinds not in (["absent"], ["programs"]) and not isinstance(entry.get("mode"), str):
        raise AnsibleActionFail(f'{path}: mode is required, as text: "0644"')


def _as_list(names: Any) -> list[str]:
    return [names] if isinstance(names, str) else list(names or [])
