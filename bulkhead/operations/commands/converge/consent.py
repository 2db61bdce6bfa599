"""Gets the operator's consent to changes that cannot be undone, or that break something that works today."""

import sys
from collections.abc import Collection

from bulkhead.cluster.connections import Connections
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.converge import applications, backup_key, disks, ports, rabbitmq
from bulkhead.operations.commands.converge.question import Question
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.terminal import screen

TOPICS = ("ports", "disks", "uploads", "settings", "rabbitmq")
# By the playbook that makes the change.
_QUESTIONS = {
    "firewall": ports.questions,
    "base": disks.questions,
    "app_servers": applications.questions,
    "brokers": rabbitmq.questions,
}


def topics(option: str | None) -> set[str]:
    """The topics in the value of --accept."""
    names = {name.strip() for name in (option or "").split(",")} - {""}
    if unknown := sorted(names - {*TOPICS}):
        raise SettingsError(f"--accept has no topic {unknown[0]!r}.", hint=f"Topics: {', '.join(TOPICS)}.")
    return names


def questions(operation: Operation, connections: Connections, playbook: str) -> list[Question]:
    """Those that the hosts' present state raises for this playbook."""
    backup_key.require_known(operation.inventory, connections)
    sources = (source for name, source in _QUESTIONS.items() if playbook in (name, "site"))
    return [question for source in sources for question in source(operation.inventory, connections)]


def ask(operation: Operation, pending: list[Question], accepted: Collection[str]) -> set[str]:
    """Returns the accepted topics, or raises RefusedError. A dry run only shows the questions."""
    unanswered = [
        question
        for question in pending
        if question.topic not in accepted and not (operation.yes and question.yes_answers)
    ]
    for question in pending:
        if question in unanswered:
            operation.say(f"\n[{question.topic}] {question.message}\n  {question.hint}")
        else:
            operation.say(f"\n[{question.topic}, accepted] {question.message}")
    if pending:
        operation.say("")
    needed = ",".join(topic for topic in TOPICS if topic in {*accepted, *(one.topic for one in unanswered)})
    if operation.dry_run:
        return set(accepted)
    if unanswered and not sys.stdin.isatty():
        raise RefusedError(
            "These changes need your consent, but there is no terminal. Nothing was changed.",
            hint=f"To accept them, run the command again with: --accept {needed}",
        )
    if unanswered:
        screen.confirm("Accept these changes?", yes=False)
    return {*accepted, *(question.topic for question in pending)}
