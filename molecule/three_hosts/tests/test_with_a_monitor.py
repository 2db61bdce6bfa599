"""A monitor joins the three hosts. This file runs last, because the monitor stays."""

import yaml

from tests.alert_faults import assert_series_exist
from tests.lab_operator import STATE, bulkhead
from tests.scenario import only_long


@only_long
def test_rules_for_acme_select_series_that_exist() -> None:
    (STATE / "inventory/monitors.yml").write_text(yaml.safe_dump({"monitors": {"hosts": {"host3": {}}}}))
    bulkhead("converge")
    assert_series_exist("three_hosts")
