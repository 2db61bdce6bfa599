"""The running operation, and what an interrupted one has left behind."""

from bulkhead.cluster import history
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import Operations


def operation(audit: Audit) -> str | None:
    """The running operation and its operator; None if there is none, or no etcd member responds."""
    members = audit.nodes("databases")
    ledger = known(audit)
    if members and not audit.reached("databases") and not audit.any_busy("databases"):
        # Without this finding, an empty line would mean that no operation runs or was interrupted.
        message = "no database host can be reached, so running and interrupted operations are unknown"
        audit.report(Code.ledger_unreachable, audit.environment, message, audit.bring_back(members[0].host))
    if ledger is None:
        return None
    if ledger.left is not None and ledger.left.waits and not ledger.in_rollout:
        _report_rollout(audit, ledger.left)
    if ledger.restore is not None and ledger.restore.open:
        _report_interrupted(audit, ledger.restore, ledger.restore_again)
    last = ledger.last
    if last is not None and last.open and last.name not in history.ROLLOUTS and last != ledger.restore:
        _report_interrupted(audit, last, ledger.again)
    return ledger.holder


def _report_interrupted(audit: Audit, last: history.Operation, resume_command: str) -> None:
    subject = f"{last.name} {last.what}".rstrip()
    step = last.last or "none"
    message = f"{subject} by {last.by} ({_minute(last.began)}) was interrupted; last step: {step}"
    audit.report(Code.operation_interrupted, last.name, message, resume_command)


def restore_command(audit: Audit) -> str:
    """What to run about members that a restore has stopped on purpose. Empty without such a restore."""
    operations = known(audit)
    if operations is None or operations.restore is None:
        return ""
    return (
        operations.restore_again
        if operations.restore.open
        else "bulkhead status   # until the restore finishes"
    )


def known(audit: Audit) -> Operations | None:
    return next((node.operations for node in audit.nodes("databases") if node.operations), None)


def open_rollout(audit: Audit) -> history.LastRollout | None:
    """A running or interrupted deploy or rollback: it explains different releases."""
    ledger = known(audit)
    left = ledger.left if ledger else None
    return left if ledger and left and left.open and (left.waits or ledger.in_rollout) else None


def _report_rollout(audit: Audit, left: history.LastRollout) -> None:
    audit.report(
        Code.deploy_interrupted,
        left.release,
        f"the {left.operation} of {left.release} by {left.by} ({_minute(left.at)}) stopped at {left.steps}",
        left.again(*skip_option(audit)),
    )


def skip_option(audit: Audit) -> list[str]:
    """What a deploy or rollback needs while some of its hosts are down."""
    nodes = (*audit.nodes("app_servers"), *audit.nodes("workers"))
    down = sorted({node.host for node in nodes if node.unreachable is not None})
    return ["--skip", ",".join(down)] if down and audit.reached("app_servers") else []


def _minute(at: str) -> str:
    return f"{at[:16].replace('T', ' ')} UTC"
