"""Programs that know nothing of Bulkhead connect with the URLs in their environment."""

import shlex

from workers import Cluster

from bulkhead.operations.releases.manifest import Release

testinfra_hosts = ["local://"]

CONNECT = """
import os
import celery, psycopg

with psycopg.connect(os.environ["DATABASE_URL"]) as database:
    print(database.execute("SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()").fetchone()[0])
with celery.Celery("stock").connection_for_write() as broker:
    print(broker.connect().connected)
"""


def test_urls_connect_to_the_database_and_the_broker_over_tls(cluster: Cluster, working: Release) -> None:
    result = cluster.program(cluster.workers[0], f"run python -c {shlex.quote(CONNECT)}")
    assert result.stdout.split() == ["True", "True"]
