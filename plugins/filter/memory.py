"""Filters for the memory limits of role release (ADR 49)."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bulkhead.config.capacity.ceiling import Limits
from bulkhead.node.application.memory_use import ALL, DROP_IN, PIN, PINS, UNITS, slice_of


def memory_plans(
    limits: Mapping[str, Any], application: str, observed: Mapping[str, Any]
) -> dict[str, list[Any]]:
    """memory_plan for this application, and for all that have limits."""
    plans = [memory_plan(own, name, observed) for name, own in {application: {}, **limits}.items()]
    files = {file["path"]: file for plan in plans for file in plan["files"]}
    warnings = dict.fromkeys(warning for plan in plans for warning in plan["warnings"])
    return {"files": list(files.values()), "warnings": list(warnings)}


def memory_plan(limits: Limits, application: str, observed: Mapping[str, Any]) -> dict[str, list[Any]]:
    """The `files` for bulkhead_files, and `warnings` about limits that are below an observed peak."""
    files, warnings = [], []
    derived = limits.get("derived", {})

    def is_too_low(name: str, limit: int) -> bool:
        return name in observed and limit < min(observed[name]["peak"], observed[name]["limit"] or 0)

    def guarded(name: str, limit: int) -> int:
        if not is_too_low(name, limit):
            return limit
        warnings.append(
            f"{name} keeps its memory limit of {observed[name]['limit']} MB instead of {limit} MB, because "
            f"it has used {observed[name]['peak']} MB. Add memory to the host, or set memory_megabytes."
        )
        return int(observed[name]["limit"])

    # systemd cannot move a running unit. With another Slice=, its old slice would lose the memory controller.
    for name, entry in observed.items():
        if name.startswith(f"{application}-"):
            kept = {"MemoryMax": f"{entry['pinned_limit'] or entry['limit']}M"} if name in derived else {}
            for instance, old_slice in entry["outside"].items():
                files += _drop_in(PINS / f"{instance}.d" / PIN, Slice=old_slice, **kept)
    if not limits:
        return {"files": files, "warnings": []}

    if is_too_low(ALL, limits["ceiling"]):
        warnings.append(
            f"the applications' memory ceiling drops to {limits['ceiling']} MB, but they have used "
            f"{observed[ALL]['peak']} MB. Add memory to the host, or move a tier to another host."
        )
    own = guarded(application, limits["application"]) if derived else limits["application"]
    for name, limit in ((ALL, limits["ceiling"]), (application, own)):
        files.append(_file(UNITS / slice_of(name), "Slice", MemorySwapMax="0", MemoryMax=f"{limit}M"))

    services = {name: guarded(name, limit) for name, limit in derived.items()}
    # Without its drop-in, a service would fall back to its old share until a later role writes its unit.
    services |= {
        name: limit for name, limit in limits["explicit"].items() if observed.get(name, {}).get("has_drop_in")
    }
    for name, limit in services.items():
        path = UNITS / f"{name}@.service.d" / DROP_IN
        files += _drop_in(path, Slice=slice_of(application), MemoryMax=f"{limit}M")
    return {"files": files, "warnings": warnings}


def _drop_in(path: Path, **settings: str) -> list[dict[str, Any]]:
    return [{"path": str(path.parent), "directory": True, "mode": "0755"}, _file(path, "Service", **settings)]


def _file(path: Path, section: str, **settings: str) -> dict[str, Any]:
    lines = "".join(f"{name}={value}\n" for name, value in settings.items())
    content = f"# Managed by the role release.\n[{section}]\n{lines}"
    return {"path": str(path), "content": content, "mode": "0644"}


class FilterModule:
    def filters(self) -> dict[str, Any]:
        return {"memory_plans": memory_plans}
