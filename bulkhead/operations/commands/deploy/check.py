"""`bulkhead app.check`: the deploy's check of the settings, without the deploy."""

import json
from collections.abc import Callable, Mapping
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.config.problem import listed
from bulkhead.errors import Error, RefusedError
from bulkhead.operations.commands.deploy import environment, plan_text
from bulkhead.operations.commands.deploy.early_check import EarlyCheck
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.application import checks, facts
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.terminal.text import plural


def operate(
    operation: Operation, connections: Connections, *, as_json: bool = False, try_services: bool = False
) -> None:
    """Builds the release and unpacks it on one server. Raises RefusedError where a deploy would."""
    inventory, application = operation.inventory, operation.inventory.checked_application()
    say = (lambda _line: None) if as_json else operation.say
    servers, _ = facts.application_hosts(inventory, application)
    host, listing = facts.first_in_service(connections, servers, say)
    node = facts.node_of(host.name, listing, application, has_pools=True, has_queues=False)
    settings = environment.of_hosts(inventory, [host], only_secrets=False)
    with operation.locked(connections) as actions:
        early = EarlyCheck(inventory, connections, actions, host.name, settings[host.name], say)
        is_early = not (node.current or node.missed or node.unfinished or as_json)
        release = find_or_build(inventory, connections, say, check_draft=early.run if is_early else None)
        cluster = DeployCluster(inventory, connections, actions, application, release, settings)
        # Without a live release, the host may have only a draft.
        is_staged = node.current and release.id in node.sha256
        if not is_staged and isinstance(error := cluster.send([host.name], say)[host.name], Error):
            raise error
        report = cluster.load_settings(host.name, release.id, trials=try_services)
        if application.migrate and not any(problem["check"] == "load" for problem in report["problems"]):
            running = [node.current] if node.current else []
            schema = cluster.schema.analyse(host.name, release.id, running, migrates=True)
            report["migrations"] = schema.migrations
    if as_json:
        print(json.dumps({"release": release.id, "host": host.name, **report}, indent=2))
    checks.enforce(application.checks, host.name, report["problems"], say)
    if pending := report.get("migrations"):
        say(f"  A deploy applies {plural(len(pending), 'migration')}: {listed(pending)}")
        for line in plan_text.schema_impact(schema):
            say(line)
    if try_services:
        _report_trials(host.name, report, say)
    say(f"The settings do not block a deploy of {release.id}. Nothing was deployed.")


def _report_trials(host: str, report: Mapping[str, Any], say: Callable[[str], None]) -> None:
    if "trials" not in report:
        raise RefusedError("No service was tried: the settings do not load.", hint="Fix the cause above.")
    failures = []
    for trial in report["trials"]:
        if trial["error"]:
            left = f"\n    Delete this file there, if it exists: {trial['left']}" if trial["left"] else ""
            failures.append(f"\n  {trial['service']}: {trial['error']}{left}")
        else:
            say(f"  works: {trial['service']}")
    if failures:
        raise RefusedError(
            f"The application on {host} cannot use these services:{''.join(failures)}",
            hint="Correct their settings. If they are the cluster's, run: bulkhead status",
        )
