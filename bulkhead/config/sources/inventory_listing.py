"""`ansible-inventory`, but each host has only the variables in which it differs from the previous one.

Hosts share nearly all values, and encoding them again for each host takes most of the program's time.
inventory.py runs this file and restores the usual output.
"""

from __future__ import annotations

from typing import Any

from ansible.cli.inventory import InventoryCLI


class Listing(InventoryCLI):  # type: ignore[misc]  # Ansible has no type annotations
    def json_inventory(self, top: Any) -> Any:
        listing = super().json_inventory(top)
        hostvars = listing["_meta"]["hostvars"]  # the only place where Ansible marks `!unsafe` text
        removed = listing["_meta"]["removed"] = []  # a list, because the output sorts mappings
        previous: dict[str, Any] = {}
        for host, variables in hostvars.items():
            # By identity: equal values can differ in whether they are templates, or encrypted.
            hostvars[host] = {
                name: value
                for name, value in variables.items()
                if name not in previous or previous[name] is not value
            }
            removed.append([host, sorted(previous.keys() - variables.keys())])
            previous = variables
        return listing


if __name__ == "__main__":
    Listing.cli_executor()
