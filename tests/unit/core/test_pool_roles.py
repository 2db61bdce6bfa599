import pytest

from bulkhead.status.pools import Pool, Server, in_roles


@pytest.mark.parametrize(
    ("state", "expected", "is_healthy"),
    [("going down", ["db1"], True), ("down", ["db1"], False), ("going down", [], False), ("down", [], True)],
)
def test_one_missed_check_of_the_primary_is_no_outage(state, expected, is_healthy):
    pool = Pool("primary", "postgres_primary", (Server("db1", {"lb1": state}, 0, False),))
    assert in_roles(pool, expected).servers[0].is_healthy == is_healthy
