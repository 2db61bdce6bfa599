"""Draws the sections of the screen for the load balancers."""

from rich.console import RenderableType
from rich.text import Text

from bulkhead.status.tier import Section
from bulkhead.status.tiers.load_balancers.addresses import Address
from bulkhead.status.tiers.load_balancers.cloud import HEALTHY
from bulkhead.status.widgets import BAD, GOOD, QUIET, columns, styled
lazy from bulkhead.status.report import View


def _addresses(view: View) -> RenderableType:
    table = columns("", "", "", "", "")
    for row in view.addresses:
        table.add_row(
            row.name, row.address, _owner(row), _response(row), styled(_preferred_owner(row), QUIET)
        )
    return table


def _owner(row: Address) -> Text:
    if row.owners == (row.name,):
        return styled("drained", "yellow") if row.drained else styled("own address", QUIET)
    if row.late and not row.owners:
        return styled("unknown", "yellow")
    if not row.owners:
        return styled("NO OWNER", BAD)
    if len(row.owners) > 1:
        return styled(f"{len(row.owners)} OWNERS: {' '.join(row.owners)}", BAD)
    return styled(row.owners[0], GOOD if row.owners[0] == row.wanted else "yellow")


def _response(row: Address) -> Text:
    if row.answer is None:
        return styled("")
    if row.answer.good:
        return styled(f"responds in {row.answer.milliseconds} ms")
    return styled(row.answer.problem or f"HTTP {row.answer.code}", BAD)


def _preferred_owner(row: Address) -> str:
    return "" if row.owners == (row.wanted,) else f"preferred: {row.wanted}"


def _targets(view: View) -> RenderableType:
    ports: dict[int, list[Text]] = {}
    for target in view.targets:
        cell = styled(f"{target.host} {target.state}", GOOD if target.state == HEALTHY else BAD)
        ports.setdefault(target.port, []).append(cell)
    table = columns("", "")
    for port, cells in ports.items():
        table.add_row(f"port {port}", Text("  ").join(cells))
    return table


def sections(view: View) -> list[Section]:
    return [("ADDRESSES", view.addresses, _addresses(view)), ("CLOUD TARGETS", view.targets, _targets(view))]
