"""`bulkhead app.check`: the deploy's check of the settings, without the deploy."""

from __future__ import annotations

import json

from bulkhead.cluster.connections import Connections
from bulkhead.errors import Error
from bulkhead.operations.commands.deploy import environment
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.application import checks, facts
from bulkhead.operations.tiers.application.cluster import RealDeployCluster


def operate(operation: Operation, connections: Connections, *, as_json: bool = False) -> None:
    """Builds the release and unpacks it on one server. Raises RefusedError where a deploy would."""
    inventory, application = operation.inventory, operation.inventory.checked_application()
    say = (lambda _line: None) if as_json else operation.say
    servers, _ = facts.application_hosts(inventory, application)
    host, listing = facts.first_in_service(connections, servers, say)
    node = facts.node_of(host.name, listing, application, has_pools=True, has_queues=False)
    settings = environment.of_hosts(inventory, [host], only_secrets=False)
    with operation.locked(connections) as actions:
        release = find_or_build(inventory, connections, say)
        have_packages = [host.name] if release.manifest.packages in node.packages else []
        cluster = RealDeployCluster(
            inventory, connections, actions, application, release, settings, have_packages
        )
        if release.id not in node.sha256 and isinstance(
            error := cluster.send([host.name], say)[host.name], Error
        ):
            raise error
        report = cluster.load_settings(host.name, release.id)
    if as_json:
        print(json.dumps({"release": release.id, "host": host.name, **report}, indent=2))
    checks.judge(application.checks, host.name, report["problems"], say, is_brief=False)
    say(f"The settings do not block a deploy of {release.id}. Nothing was deployed.")
