"""`bulkhead secrets.replace-ca`: changes the cluster's CA in three converges, so that hosts always trust
each other. The secrets file records the stage, and a stage ends only with a successful converge."""

from collections.abc import Callable
from pathlib import Path

from bulkhead.cluster.connections import Connections, require_all
from bulkhead.config import secrets
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.config.secrets_file import SecretsFile, in_clear
from bulkhead.errors import CancelledError, Error, FailedError, RefusedError
from bulkhead.node.files import PKI
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.projects.files import secrets_path

KEY, CERTIFICATE = "pki_ca_key", "pki_ca_certificate"
# First the new CA. Then the old one, without its key.
SECOND_KEY, SECOND_CERTIFICATE = "pki_second_ca_key", "pki_second_ca_certificate"
STAGES = ("all hosts trust a new CA too", "it signs their certificates", "they stop trusting the old CA")


def replace(operation: Operation, converge: Callable[[], None]) -> None:
    inventory, path = operation.inventory, secrets_path()[0]
    _require_own_ca(inventory, path)
    is_started = bool(SecretsFile.at(path).values.get(SECOND_CERTIFICATE))
    if not _confirm(operation, is_started=is_started):
        return
    if not is_started:
        _add_new_ca(path, inventory.environment_name)
    if SecretsFile.at(path).values.get(SECOND_KEY):
        _run_stage(operation, converge, 1, operation.command)
        _sign_with_new_ca(path)
    _run_stage(operation, converge, 2, operation.command)
    _save(path, {SECOND_CERTIFICATE: ""})
    _run_stage(operation, converge, 3, "bulkhead converge")
    operation.say(
        f"Replaced the CA. Commit {path} now: a converge with the old file would break the cluster."
    )


def _require_own_ca(inventory: Inventory, path: Path) -> None:
    values = SecretsFile.at(path).values
    is_in_file = all(
        in_clear(values.get(name, "")) == inventory.variables.get(name) for name in (KEY, CERTIFICATE)
    )
    if not is_in_file or any(host.variables.get("pki_certificate") for host in inventory.everyone.values()):
        raise RefusedError(
            f"The CA in {path} does not sign the certificates of all hosts.",
            hint="Replace your own CA by hand: docs/certificates.md",
        )


def _confirm(operation: Operation, *, is_started: bool) -> bool:
    environment = operation.inventory.environment_name
    operation.say(f"Replace the CA of {environment}, with one converge for each stage:")
    for number, stage in enumerate(STAGES, 1):
        operation.say(f"  {number}. {stage}")
    return operation.confirm("Continue the replacement?" if is_started else "Replace it?")


def _add_new_ca(path: Path, environment: str) -> None:
    key = secrets.authority_key()
    _save(path, {SECOND_KEY: key, SECOND_CERTIFICATE: secrets.authority_certificate(key, environment)})


def _sign_with_new_ca(path: Path) -> None:
    values = SecretsFile.at(path).values
    new = {KEY: values[SECOND_KEY], CERTIFICATE: values[SECOND_CERTIFICATE]}
    _save(path, {**new, SECOND_KEY: "", SECOND_CERTIFICATE: values[CERTIFICATE]})


def _save(path: Path, changes: dict[str, str]) -> None:
    file = SecretsFile.at(path)
    file.completed(file.values | changes, vault=False).save()


def _run_stage(operation: Operation, converge: Callable[[], None], stage: int, next_command: str) -> None:
    operation.say(f"Stage {stage} of {len(STAGES)}: {STAGES[stage - 1]}")
    hint = f"The old CA is still trusted. To continue, run: {next_command}"
    try:
        converge()
        _require_reloaded(operation.inventory)
    except KeyboardInterrupt:
        raise CancelledError("Interrupted.", hint=hint) from None
    except Error as error:
        error.hint = hint
        raise


def _require_reloaded(inventory: Inventory) -> None:
    """A failed reload is only a warning in a converge, but the next stage would cut that service off."""
    command = f"test ! -d {PKI} || find {PKI} -name '*.crt.previous'"
    with Connections() as connections:
        outcomes = connections.map_hosts(
            inventory.everyone.values(), lambda host: connections.run(host, command)
        )
    results = require_all(outcomes, activity="Checking the certificates")
    if hosts := [host for host, result in results.items() if result.stdout]:
        raise FailedError(
            f"Services on {listed(hosts)} did not load the new certificates. See the warnings above."
        )
