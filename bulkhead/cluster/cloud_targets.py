"""The targets of a cloud's load balancer, for `status`. Importing this loads neither boto3 nor pydantic."""

import threading
from dataclasses import dataclass

from bulkhead.cluster.cloud_model import Target
from bulkhead.config.inventory import Inventory
from bulkhead.errors import Error
lazy from bulkhead.cluster.aws import Aws
lazy from bulkhead.config.cloud import Cloud
lazy from bulkhead.config.schema import plain


@dataclass(frozen=True)
class Targets:
    """Without `problem`, a port that has no entry has no target."""

    ports: tuple[int, ...] = ()
    targets: tuple[Target, ...] = ()
    problem: str = ""  # why they are unknown
    hint: str = ""


class Query:
    """Runs in the background, and only if the environment has such a load balancer."""

    def __init__(self, inventory: Inventory) -> None:
        self._result: Targets | None = None
        self._thread: threading.Thread | None = None
        if inventory.variables.get("public_endpoint") and inventory.variables.get("cloud"):
            self._result = Targets(problem="The cloud did not respond in time.", hint="bulkhead status")
            self._thread = threading.Thread(target=self._run, args=(inventory,), daemon=True)
            self._thread.start()

    def result(self, wait_seconds: float) -> Targets | None:
        if self._thread:
            self._thread.join(max(0.0, wait_seconds))
        return self._result

    def _run(self, inventory: Inventory) -> None:
        try:
            cloud = Cloud.model_validate(plain(inventory.variables["cloud"]))
            self._result = Targets(cloud.ports, Aws(inventory.environment_name, cloud).targets())
        except Error as error:
            self._result = Targets(problem=error.message, hint=error.hint)
        except ValueError:  # pydantic's
            self._result = Targets(problem="`cloud` is not valid.", hint="bulkhead cloud.plan")
