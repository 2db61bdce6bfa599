"""A setting changes in one step, without the work tree's code."""

from tests.lab_operator import STATE, bulkhead, healthy_status
from tests.load import Load
from tests.scenario import only_long
from tests.sequence.site import Site

BANNER = "no={{ 6 * 7 }} $HOME 'é'"


def served(site: Site, path: str, field: str) -> list[object]:
    return [site.request("GET", path, address)[field] for address in site.addresses]


@only_long
def test_setting_fails_no_request_and_ships_no_code(site: Site, load: Load) -> None:
    file, editions = STATE / "journal/edition", served(site, "/", "edition")
    source = file.read_text()
    file.write_text("999\n")
    try:
        with load.counted("settings.set and settings.unset") as counts:
            bulkhead("settings.set", f"BANNER={BANNER}", "--yes")
            assert served(site, "/banner", "banner") == [BANNER] * 3
            assert served(site, "/", "edition") == editions
            healthy_status()  # the project agrees with the hosts
            bulkhead("settings.unset", "BANNER", "--yes", "--bake", "0")
            assert served(site, "/banner", "banner") == [None] * 3
    finally:
        file.write_text(source)
    assert not counts.failed
