"""Point-in-time recovery from the backups that the three hosts keep themselves."""

import time
from datetime import UTC, datetime

from bulkhead.config import inventory
from tests.lab_operator import bulkhead, healthy_status, take_backup
from tests.sequence.site import Site


def test_restore_keeps_earlier_rows_and_undoes_later_ones() -> None:
    site = Site(inventory.load())
    address = site.addresses[0]
    kept = int(time.time()) * 1000  # above the numbers of earlier tests
    undone, later = kept + 1, kept + 2
    take_backup()
    assert site.request("POST", f"/rows/{kept}", address)
    target = datetime.now(UTC)
    assert site.request("POST", f"/rows/{undone}", address)

    bulkhead("db.restore", "--to", f"{target:%F %T.%f} UTC", "--yes")

    healthy_status()
    assert site.request("POST", f"/rows/{later}", address)
    assert {kept, undone, later} & set(site.request("GET", "/rows", address)) == {kept, later}
