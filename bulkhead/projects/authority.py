"""`bulkhead secrets.replace-ca`: changes the cluster's CA in three converges, so that hosts always trust
each other. The secrets file records the stage, and a stage ends only with a successful converge."""

from collections.abc import Callable

from bulkhead.cluster.connections import Connections, answers_of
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
    values = SecretsFile.at(path).values
    is_in_file = all(
        in_clear(values.get(name, "")) == inventory.variables.get(name) for name in (KEY, CERTIFICATE)
    )
    if not is_in_file or any(host.variables.get("pki_certificate") for host in inventory.everyone.values()):
        raise RefusedError(
            f"The CA in {path} does not sign the certificates of all hosts.",
            hint="Replace your own CA by hand: docs/certificates.md",
        )
    operation.say(f"Replace the CA of {inventory.environment_name}, with one converge for each stage:")
    for number, stage in enumerate(STAGES, 1):
        operation.say(f"  {number}. {stage}")
    if not operation.confirm(
        "Continue the replacement?" if values.get(SECOND_CERTIFICATE) else "Replace it?"
    ):
        return

    def save(changes: dict[str, str]) -> None:
        file = SecretsFile.at(path)
        file.completed(file.values | changes, vault=False).save()
        values.update(changes)

    def apply(stage: int, command: str) -> None:
        operation.say(f"Stage {stage} of {len(STAGES)}: {STAGES[stage - 1]}")
        hint = f"The old CA is still trusted. To continue, run: {command}"
        try:
            converge()
            _require_reloaded(inventory)
        except KeyboardInterrupt:
            raise CancelledError("Interrupted.", hint=hint) from None
        except Error as error:
            error.hint = hint
            raise

    if not values.get(SECOND_CERTIFICATE):
        key = secrets.authority_key()
        save(
            {
                SECOND_KEY: key,
                SECOND_CERTIFICATE: secrets.authority_certificate(key, inventory.environment_name),
            }
        )
    if values.get(SECOND_KEY):
        apply(1, operation.command)
        new = {KEY: values[SECOND_KEY], CERTIFICATE: values[SECOND_CERTIFICATE]}
        save({**new, SECOND_KEY: "", SECOND_CERTIFICATE: values[CERTIFICATE]})
    apply(2, operation.command)
    save({SECOND_CERTIFICATE: ""})
    apply(3, "bulkhead converge")
    operation.say(
        f"Replaced the CA. Commit {path} now: a converge with the old file would break the cluster."
    )


def _require_reloaded(inventory: Inventory) -> None:
    """A failed reload is only a warning in a converge, but the next stage would cut that service off."""
    command = f"test ! -d {PKI} || find {PKI} -name '*.crt.previous'"
    with Connections() as connections:
        outcomes = connections.map_hosts(
            inventory.everyone.values(), lambda host: connections.run(host, command)
        )
    results = answers_of(outcomes, doing="Checking the certificates")
    if hosts := [host for host, result in results.items() if result.stdout]:
        raise FailedError(
            f"Services on {listed(hosts)} did not load the new certificates. See the warnings above."
        )
