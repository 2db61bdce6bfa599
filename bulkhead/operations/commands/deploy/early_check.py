"""Checks the settings of a first deploy before its front ends and build commands run.

A server loads a draft of the release, which has only the source and the Python packages. The draft has the
release's ID and most of its layers, so the release later replaces it at little cost.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.description.application import Application
from bulkhead.config.description.own_settings import Settings, with_values
from bulkhead.config.description.placeholders import HOST, of_name
from bulkhead.config.inventory import Inventory
from bulkhead.node.app_check.draft import IS_DRAFT, UNBUILT
from bulkhead.operations.releases.build.source import SourceFile
from bulkhead.operations.releases.manifest import Release, Say
from bulkhead.operations.tiers.application import checks
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.operations.tiers.application.hosts import AppNode

Problem = Mapping[str, Any]

MAX_LOADS = 20
_MISSING = re.compile(r"the settings? (\w+(?:, \w+)*) (?:is|are) missing")  # node/cause.py
_NO_MODULE = re.compile(r"No module named '(?:[\w.]+\.)?(\w+)'")
_MANAGEMENT = re.compile(r"(python\S* \S*(manage|bulkhead_entry)\.py|python\S* -m django|django-admin) ")
_OF_ADDRESSES = ("localhost", "site_address", "address")


@dataclass
class EarlyCheck:
    inventory: Inventory
    connections: Connections
    actions: Actions
    host: str
    settings: Settings
    say: Say
    draft: Release | None = None  # once it was sent

    def run(self, draft: Release, files: Sequence[SourceFile]) -> None:
        """Raises RefusedError for problems that the rest of the build cannot fix."""
        application, self.draft = self.inventory.checked_application(), draft

        def cluster(values: Mapping[str, str]) -> DeployCluster:
            settings = {self.host: with_values(self.settings, {**values, IS_DRAFT: "1"})}
            return DeployCluster(self.inventory, self.connections, self.actions, application, draft, settings)

        self.say(f"Checking the settings on {self.host}, before the rest of the build")
        if error := cluster({}).send([self.host], self.say)[self.host]:
            raise error
        problems = all_problems(lambda values: cluster(values).load_settings(self.host, draft.id)["problems"])
        enforce(application, files, self.host, problems, self.say)

    def updated(self, nodes: Mapping[str, AppNode]) -> dict[str, AppNode]:
        """The draft replaces any build with its ID that the host had."""
        if self.draft is None:
            return dict(nodes)
        node = nodes[self.host]
        others = {release: digest for release, digest in node.sha256.items() if release != self.draft.id}
        return {**nodes, self.host: replace(node, sha256=others)}


def all_problems(load: Callable[[Mapping[str, str]], Sequence[Problem]]) -> list[Problem]:
    """A missing variable hides every later problem, so the settings are loaded again with a placeholder."""
    placeholders: dict[str, str] = {}
    for _ in range(MAX_LOADS):
        problems = load(placeholders)
        matches = (_MISSING.search(problem["message"]) for problem in problems if problem["check"] == "load")
        names = [name for match in matches if match for name in match[1].split(", ")]
        if set(names) <= placeholders.keys():
            break
        # Most readers of numbers, booleans and lists accept a 0.
        placeholders |= {name: value if HOST in (value := of_name(name)) else "0" for name in names}
    if not placeholders:
        return list(problems)
    doubtful = ("secret_key", "published_secret", *_OF_ADDRESSES)  # a placeholder can cause these
    fix = "Add it to application.secrets if secret, otherwise to application.environment."
    return [
        *(
            {"check": "load", "setting": name, "message": f"the setting {name} is missing", "fix": fix}
            for name in placeholders
        ),
        *(
            problem
            for problem in problems
            if problem["check"] not in doubtful
            and (problem["check"] != "load" or _NO_MODULE.search(problem["message"]))
        ),
    ]


def enforce(
    application: Application, files: Sequence[SourceFile], host: str, problems: Sequence[Problem], say: Say
) -> None:
    """Is silent without errors, because the check of the full release reports the warnings."""
    errors = [
        problem
        for problem in problems
        if problem.get("is_certain", True)
        and not application.checks.waives(problem["check"], problem["setting"])
    ]
    # Management commands load the settings themselves. Any other command may create a part of them.
    may_change = not all(_MANAGEMENT.search(" ".join(command)) for command in application.build)
    may_change |= bool(application.frontends) and any(problem["check"] == UNBUILT for problem in problems)
    if not may_change and any(_is_final(error, files) for error in errors):
        checks.enforce(application.checks, host, [row for row in problems if row["check"] != UNBUILT], say)
    if errors:
        say("WARNING: these problems will stop the deploy, unless the rest of the build fixes them:")
        for error in errors:
            say(f"  {error['check']}: {error['message']}")


def _is_final(error: Problem, files: Sequence[SourceFile]) -> bool:
    """Settings that do not load may only lack a file that the build creates."""
    if error["check"] != "load":
        return True
    if module := _NO_MODULE.search(error["message"]):
        name = re.compile(rf"\b{module[1]}\.py\b".encode())
        return not any(name.search(file.content) for file in files)
    return bool(_MISSING.search(error["message"]) or re.search("(Syntax|Indentation)Error", error["message"]))
