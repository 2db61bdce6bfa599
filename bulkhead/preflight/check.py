"""Runs all preflight rules and returns each problem once."""

from importlib import import_module
from importlib.util import find_spec

from bulkhead.config.problem import Problem
from bulkhead.config.tiers import CONVERGE_ORDER
from bulkhead.preflight import (
    acme,
    addresses,
    arguments,
    background,
    capacity,
    certificates,
    dns_failover,
    extensions,
    firewall,
    groups,
    names,
    pools,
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
    groups.check,
    addresses.check,
    pools.check,
    background.check,
    volumes.check,
    capacity.check,
    extensions.check,
    firewall.check,
    *(import_module(module).check for module in _TIER_MODULES if find_spec(module)),
    secrets.check,
    settings.check,
    certificates.check,
    acme.check,
    dns_failover.check,
    arguments.check,
)


def check(cluster: Cluster) -> list[Problem]:
    problems: dict[Problem, None] = {}
    for rule in RULES:
        problems.update(dict.fromkeys(rule(cluster)))
    return list(problems)
