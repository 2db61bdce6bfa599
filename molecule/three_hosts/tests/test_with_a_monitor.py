"""A monitor joins the three hosts. This file runs last, because the monitor stays."""

import yaml

from bulkhead.cluster.waiting import poll_until
from tests.alert_faults import WITHOUT_VIPS, absent, selectors
from tests.lab_operator import STATE, bulkhead
from tests.scenario import only_long


@only_long
def test_rules_for_acme_and_host_addresses_select_series_that_exist() -> None:
    (STATE / "inventory/monitors.yml").write_text(yaml.safe_dump({"monitors": {"hosts": {"host3": {}}}}))
    bulkhead("converge")
    expected = [text for text in selectors() if WITHOUT_VIPS.match(text)]
    assert len(expected) >= 5
    assert (
        poll_until(lambda: absent(expected), lambda missing: not missing, seconds=120, poll_seconds=5) == []
    )
