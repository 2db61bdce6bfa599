#!/usr/bin/env python3
"""Generates the table of tiers and ports in docs/ports.md from bulkhead/config/tiers.py.

scripts/tier_reference.py            writes the table
scripts/tier_reference.py --check    only checks whether it is current
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from bulkhead.config.places import FILES
from bulkhead.config.tiers import JOURNAL_PORT, NODE_METRICS, POOLS, TIERS, Port

DOCUMENT = FILES / "docs/ports.md"
BEGIN = "<!-- ports: written by scripts/tier_reference.py -->\n"
END = "<!-- end of ports -->\n"
PUBLIC = (
    ["80/tcp, 443/tcp", "HTTP and HTTPS", "everyone", ""],
    ["each TCP pool's `listen_port`", "TCP pools, such as Git over SSH", "everyone", "`application.pools`"],
)


def table() -> str:
    rows = [["tier", "port", "purpose", "open to", "changed by"], ["---"] * 5]
    rows.append(["every host", "22/tcp", "SSH", "everyone", "sshd's configuration"])
    rows.append(["", *_port_cells(NODE_METRICS.scraped_port)])
    rows.append(["", *_port_cells(JOURNAL_PORT)])
    for tier in TIERS.values():
        ports = [_port_cells(port) for port in tier.all_ports if port != NODE_METRICS.scraped_port]
        ports = [*PUBLIC, *ports] if tier.group == "load_balancers" else ports
        rows += [["" if index else f"`{tier.group}`", *cells] for index, cells in enumerate(ports)]
    return "".join(f"| {' | '.join(row)} |\n" for row in rows)


def _port_cells(port: Port) -> list[str]:
    numbers = f"{port.first}-{port.last}" if port.last else port.first
    shown = f"{numbers}/{port.protocol}" if port.first else port.protocol.upper()
    sources = ", ".join(f"`{group}`" for group in port.sources)
    if port.variable == POOLS:
        return ["each pool's `port`", port.purpose, sources, "`application.pools`"]
    return [shown, port.purpose, sources, f"`{port.variable}`" if port.variable else ""]


def main() -> int:
    text = DOCUMENT.read_text(encoding="utf-8")
    before, rest = text.split(BEGIN)
    _, after = rest.split(END)
    current = f"{before}{BEGIN}\n{table()}\n{END}{after}"
    if "--check" not in sys.argv[1:]:
        DOCUMENT.write_text(current, encoding="utf-8")
    elif text != current:
        print("docs/ports.md is not current. Run `make docs`.", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
