"""Runs all preflight rules and returns each problem once."""

from dataclasses import replace
from importlib import import_module
from importlib.util import find_spec

from bulkhead.config.problem import Problem
from bulkhead.config.tiers import CONVERGE_ORDER
from bulkhead.preflight import (
    acme,
    addresses,
    applications,
    arguments,
    background,
    caches,
    capacity,
    certificates,
    collation,
    dns_failover,
    extensions,
    firewall,
    groups,
    load_balancers,
    names,
    object_stores,
    operators,
    pools,
    previews,
    secrets,
    settings,
    variables,
    volumes,
)
from bulkhead.preflight.cluster import Cluster

# A tier's own rules are in the module that has its group's name.
_TIER_MODULES = [f"bulkhead.preflight.{tier.group}" for tier in CONVERGE_ORDER]
RULES = (
    variables.check,
    names.check,
    operators.check,
    groups.check,
    addresses.check,
    pools.check,
    background.check,
    volumes.check,
    capacity.check,
    extensions.check,
    collation.check,
    firewall.check,
    *(import_module(module).check for module in _TIER_MODULES if find_spec(module)),
    secrets.check,
    settings.check,
    certificates.check,
    acme.check,
    dns_failover.check,
    previews.check,
    arguments.check,
    applications.check,
)
PER_APPLICATION = tuple(
    module.check
    for module in (
        *(variables, names, groups, pools, background, volumes, capacity, extensions, collation),
        *(acme, caches, load_balancers, object_stores, secrets, settings),
    )
)


def check(cluster: Cluster) -> list[Problem]:
    problems: dict[Problem, None] = {}
    for rule in RULES:
        problems.update(dict.fromkeys(rule(cluster)))
    for name, own in cluster.additional.items():
        own_problems = [
            problem for rule in PER_APPLICATION for problem in rule(own) if problem not in problems
        ]
        problems.update(
            dict.fromkeys(replace(problem, where=f"{name}: {problem.where}") for problem in own_problems)
        )
    return list(problems)
