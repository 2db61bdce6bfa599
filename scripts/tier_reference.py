#!/usr/bin/env python3
"""Generates the table of tiers and ports in docs/inventory.md from bulkhead/config/tiers.py.

scripts/tier_reference.py            writes the table
scripts/tier_reference.py --check    only checks whether it is current
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from bulkhead.config.places import FILES
from bulkhead.config.tiers import NODE_METRICS, TIERS, Port, Tier

DOCUMENT = FILES / "docs/inventory.md"
BEGIN = "<!-- ports: written by scripts/tier_reference.py -->\n"
END = "<!-- end of ports -->\n"


def table() -> str:
    rows = [["tier", "port", "purpose", "open to"], ["---"] * 4]
    for tier in TIERS.values():
        own = [port for port in tier.all_ports if port.first != NODE_METRICS.port]
        ports = [_port_cells(port) for port in own] or [["none", "", ""]]
        rows += [["" if index else _tier_cell(tier), *cells] for index, cells in enumerate(ports)]
    rows.append(["every host", f"{NODE_METRICS.port}/tcp", "metrics (node)", "`monitors`"])
    return "".join(f"| {' | '.join(row)} |\n" for row in rows)


def _tier_cell(tier: Tier) -> str:
    return f"`{tier.group}` ({'required' if tier.required else 'optional'})"


def _port_cells(port: Port) -> list[str]:
    numbers = f"{port.first}-{port.last}" if port.last else port.first
    shown = f"{numbers}/{port.protocol}" if port.first else port.protocol.upper()
    return [shown, port.purpose, ", ".join(f"`{group}`" for group in port.sources)]


def main() -> int:
    text = DOCUMENT.read_text(encoding="utf-8")
    before, rest = text.split(BEGIN)
    _, after = rest.split(END)
    current = f"{before}{BEGIN}\n{table()}\n{END}{after}"
    if "--check" not in sys.argv[1:]:
        DOCUMENT.write_text(current, encoding="utf-8")
    elif text != current:
        print("docs/inventory.md is not current. Run `make docs`.", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
