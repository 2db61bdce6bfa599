"""Turns each finished task into checks that show whether it has work to do again (ADR 41).

A task without a rule here is uncovered, and its play always runs.
"""

import json
import shlex
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from ansible import context
from ansible.playbook.handler import Handler
from ansible.plugins.callback import CallbackBase

from bulkhead.cluster import recording
from bulkhead.cluster.recording import CHANGED, UNCOVERED, Check
from bulkhead.config.places import FILES
from bulkhead.node.probes.converged import result_of

DOCUMENTATION = """
    name: bulkhead_record
    type: aggregate
    short_description: Records what each play manages
    description:
      - Active only in `bulkhead converge`, which later skips the plays that have nothing to do.
"""

Values = Mapping[str, Any]

COVERED = "covered"  # the tag of tasks that another check stands for
WITHOUT_HOST = {"assert", "include_role", "include_tasks", "meta", "set_fact", "validate_argument_spec"}
SELF_RECORDING = {"bulkhead_check", "bulkhead_checkpoint", "bulkhead_files", "bulkhead_firewall"}
SECONDS_PER_DAY = 86_400


class UncoveredError(Exception):
    """The task uses its module in a way that the rule does not handle."""


def _as_list(value: Any) -> list[str]:
    return [value] if isinstance(value, str) else list(value)


def _packages(arguments: Values, _result: Values) -> Iterator[Check]:
    return (Check("package", name) for name in _as_list(arguments["name"]))


def _unit(arguments: Values, _result: Values) -> Iterator[Check]:
    name, state = arguments["name"], arguments.get("state")
    if state not in ("started", None):
        raise UncoveredError
    if state:
        yield Check("state of", name, "active")
    if "enabled" in arguments:
        yield Check("enablement of", name, "enabled" if arguments["enabled"] else "disabled")
    for unit in dict.fromkeys([name, name.replace(".timer", ".service")]):
        yield Check("unit file of", unit, "no")


def _stat(arguments: Values, result: Values) -> Iterator[Check]:
    yield Check("path", arguments["path"], "present" if result["stat"]["exists"] else "absent")


def _find(arguments: Values, result: Values) -> Iterator[Check]:
    kind = {"any": [], "directory": ["-type", "d"]}[arguments["file_type"]]
    names = [term for pattern in _as_list(arguments["patterns"]) for term in ("-o", "-name", pattern)][1:]
    depth = ["-mindepth", "1", "-maxdepth", str(arguments["depth"])]
    command = shlex.join(["find", "-H", *_as_list(arguments["paths"]), *depth, *kind, "(", *names, ")"])
    paths = "\n".join(sorted(file["path"] for file in result["files"]))
    yield Check("output of", f"{command} | LC_ALL=C sort", result_of(0, paths))


def _certificate(arguments: Values, _result: Values) -> Iterator[Check]:
    directory = arguments["directory"]
    seconds = str(int(arguments.get("renew_before_days", 0)) * SECONDS_PER_DAY)
    yield Check("directory", directory)
    yield Check("file", f"{directory}/node.key")
    for path in (f"{directory}/node.crt", f"{directory}/ca.crt"):
        yield Check("file", path)
        yield Check("path", f"{path}.previous", "absent")
        yield Check("exit code of", shlex.join(["openssl", "x509", "-in", path, "-checkend", seconds]), "0")


def _warning(arguments: Values, _result: Values) -> list[Check]:
    """While a warning applies, every converge repeats it."""
    if arguments["lines"]:
        raise UncoveredError
    return []


def _command(task: Any, arguments: Values, result: Values) -> Iterator[Check]:
    """A command that also runs in a dry run changes nothing, so it can be repeated."""
    if "removes" in arguments and str(result.get("msg")).startswith("Did not run command"):
        yield Check("path", arguments["removes"], "absent")
    elif task.check_mode is False and not result["changed"] and not {"stdin", "chdir"} & set(arguments):
        command = result["cmd"] if isinstance(result["cmd"], str) else shlex.join(result["cmd"])
        yield Check("output of", command, result_of(result["rc"], result["stdout"]))
    else:
        raise UncoveredError


RULES: dict[str, Callable[[Values, Values], Any]] = {
    "bulkhead_packages": _packages,
    "bulkhead_service": _unit,
    "bulkhead_warning": _warning,
    "systemd_service": _unit,
    "stat": _stat,
    "find": _find,
    "node_certificate": _certificate,
    "slurp": lambda arguments, _: [Check("file", arguments["path"])],
    "user": lambda arguments, _: [Check("user", arguments["name"])],
    "group": lambda arguments, _: [Check("group", arguments["name"])],
    "ansible.posix.authorized_key": lambda arguments, _: [Check("file", arguments["path"])],
}


def checks_of(task: Any, arguments: Values, result: Values) -> list[Check]:
    action = task.action.removeprefix("ansible.builtin.")
    uncovered = [Check(UNCOVERED, task.get_name().strip())]
    if not task.get_path().startswith(f"{FILES}/"):  # its files are not among the play's inputs
        return uncovered
    if isinstance(task, Handler) or COVERED in task.tags or action in WITHOUT_HOST:
        return []
    if task.delegate_to:
        return uncovered
    if action in SELF_RECORDING:
        return []
    if "$REDACTED$" in repr(result):  # Ansible has masked a secret, so this is not what the host returned
        return uncovered
    try:
        if action in ("command", "shell"):
            return list(_command(task, arguments, result))
        return list(RULES[action](arguments, result))
    except UncoveredError, KeyError:  # KeyError: no rule, or a result that no_log hides
        return uncovered


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "bulkhead_record"

    def __init__(self) -> None:
        super().__init__()
        self.directory = recording.directory()
        self.disabled = self.directory is None
        self.play = ""
        self.pending = 0  # Ansible ignores an exception in a callback, and a check would then be missing

    def v2_playbook_on_play_start(self, play: Any) -> None:
        self.play = play.get_name()

    def v2_runner_on_ok(self, result: Any) -> None:
        if result.is_changed():
            self.pending += 1
            recording.add(self.play, result.host.get_name(), [Check(CHANGED, result.task.get_name().strip())])
            self.pending -= 1
        if result.task.loop is None:
            self.v2_runner_item_on_ok(result)

    def v2_runner_item_on_ok(self, result: Any) -> None:
        self.pending += 1
        checks = checks_of(result.task, result.task.args, result.result)
        recording.add(self.play, result.host.get_name(), checks)
        self.pending -= 1

    def v2_playbook_on_stats(self, stats: Any) -> None:
        assert self.directory is not None
        is_partial = set(context.CLIARGS["tags"]) != {"all"} or context.CLIARGS["skip_tags"]
        if not (is_partial or self.pending or stats.failures):
            (self.directory / recording.FINISHED).write_text(json.dumps(sorted(stats.dark)))
