"""Output of playbooks in `converge` and `make up`: one line per play that has work, and complete failures."""

import os
import time
from collections.abc import Mapping
from typing import Any

from ansible.plugins.callback import CallbackBase

DOCUMENTATION = """
    name: bulkhead_progress
    type: stdout
    short_description: One line per play, and complete failures
    description:
      - Shows one line per play with the time since BULKHEAD_BEGAN (seconds since the epoch), and every
        failure with its host, task and message.
"""

# Actions that do nothing on a host. A play with only these, and skipped tasks, gets no line.
BOOKKEEPING = {
    "assert", "debug", "include_role", "include_tasks", "meta", "set_fact", "validate_argument_spec",
    "bulkhead_checkpoint",
}  # fmt: skip


def _is_work(task: Any) -> bool:
    return task.action.removeprefix("ansible.builtin.") not in BOOKKEEPING


def _reason(result: Mapping[str, Any]) -> str:
    message = str(result.get("msg") or result.get("stderr") or result.get("stdout") or "no message")
    stderr = result.get("stderr") or ""
    return message if stderr in message else f"{message}\n{stderr}"


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "stdout"
    CALLBACK_NAME = "bulkhead_progress"

    def __init__(self) -> None:
        super().__init__()
        self.started = float(os.environ.get("BULKHEAD_BEGAN", time.time()))
        self.task = ""
        self.play = ""  # its heading, until that is printed
        self.failed_items: dict[str, list[str]] = {}  # the reasons in the current loop, by host

    def _line(self, text: str) -> None:
        minutes, seconds = divmod(int(time.time() - self.started), 60)
        self._display.display(f"      {minutes:>2}:{seconds:02}  {text}")

    def _print_heading(self) -> None:
        if self.play:
            self._line(self.play)
            self.play = ""

    def v2_playbook_on_play_start(self, play: Any) -> None:
        # A play with `serial` starts again for each batch of hosts.
        batch = play.get_variable_manager()._inventory.get_hosts(play.hosts) if play.serial else []
        self.play = ": ".join(filter(None, [play.get_name().strip(), ", ".join(map(str, batch))]))
        if "preflight" in play.tags and "converge_skipped" in play.get_variable_manager().extra_vars:
            self.play = ""  # `bulkhead converge` has shown preflight already

    def v2_playbook_on_task_start(self, task: Any, is_conditional: bool) -> None:
        del is_conditional  # part of Ansible's interface
        self.task = task.get_name().strip()
        if _is_work(task) and not task.when and task.loop is None:  # otherwise it may yet be skipped
            self._print_heading()

    def v2_runner_on_ok(self, result: Any) -> None:
        self.failed_items.pop(result.host.get_name(), None)
        if _is_work(result.task):
            self._print_heading()

    def v2_playbook_on_handler_task_start(self, task: Any) -> None:
        self.task = task.get_name().strip()

    def v2_runner_item_on_failed(self, result: Any) -> None:
        self.failed_items.setdefault(result.host.get_name(), []).append(_reason(result.result))

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        message = "\n".join(self.failed_items.pop(result.host.get_name(), [_reason(result.result)]))
        if ignore_errors:
            return
        self._print_heading()
        self._display.display(f"FAILED on {result.host.get_name()}: {self.task}\n{message}", color="red")

    def v2_runner_on_unreachable(self, result: Any) -> None:
        self._print_heading()
        message = result.result.get("msg", "")
        self._display.display(f"CANNOT REACH {result.host.get_name()}: {message}", color="red")

    def v2_playbook_on_stats(self, stats: Any) -> None:
        hosts = sorted(stats.processed)
        changed = sum(stats.summarize(host)["changed"] for host in hosts)
        failed = [
            host
            for host in hosts
            if stats.summarize(host)["failures"] or stats.summarize(host)["unreachable"]
        ]
        if hosts == ["localhost"] and not changed and not failed:
            return  # only the inventory was checked
        count = sum(host != "localhost" for host in hosts)
        self._line(
            f"{changed} changed"
            + (f" on {count} host{'s' * (count != 1)}" if count else "")
            + (f"; FAILED: {', '.join(failed)}" if failed else "")
        )
