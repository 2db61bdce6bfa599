"""The pages and their panels, for the browser and for Grafana.

Queries use Grafana's variables: $__range, $__interval, $__rate_interval, and the page's filter.
"""

from dataclasses import dataclass, replace
from typing import Literal

from bulkhead.config.inventory import Inventory

Unit = Literal["short", "ops", "percentunit", "s", "bytes", "Bps"]  # Grafana's names
SCRAPE_SECONDS = 15
OPERATION_STARTS = "max by (operation, id, summary) (bulkhead_operation_start_timestamp_seconds)"


@dataclass(frozen=True)
class Query:
    name: str  # a column's heading, or a line's legend, in which {{label}} is replaced
    expr: str
    unit: Unit = "short"

    def highest(self, count: int) -> str:
        """The query, limited to the series with the highest peaks in the whole time range."""
        if "{{" not in self.name:
            return self.expr
        peaks = f"max_over_time(({self.expr})[$__range:$__interval] @ end())"
        # A subquery's steps are aligned to the epoch, so the first misses series younger than one step.
        latest = f"max_over_time(({self.expr})[{SCRAPE_SECONDS}s:{SCRAPE_SECONDS}s] @ end())"
        return f"({self.expr}) and topk({count}, {peaks} or {latest})"


@dataclass(frozen=True)
class Panel:
    title: str
    queries: tuple[Query, ...]
    labels: tuple[str, ...] = ()  # a table has one row for each combination; a chart has none
    needs: str = ""  # a key in `pages_of`


@dataclass(frozen=True)
class Page:
    name: str
    panels: tuple[Panel, ...]
    label: str = ""  # the page can be filtered by it
    choices: str = ""  # a selector that has all values of the label


def _chart(title: str, unit: Unit, lines: dict[str, str], needs: str = "") -> Panel:
    return Panel(title, tuple(Query(name, expr, unit) for name, expr in lines.items()), needs=needs)


def _rate(series: str, by: str = "") -> str:
    return f"sum by ({by}) (rate({series}[$__rate_interval]))"


def _total(series: str, by: str) -> str:
    return f"sum by ({by}) (increase({series}[$__range]))"


def _quantile(quantile: float, buckets: str) -> str:
    return f"histogram_quantile({quantile}, {buckets})"


def _slow_path(metric: str, over_time: str = "sum") -> str:
    series = f'bulkhead_slow_path_{metric}{{pool=~"$pool"}}'
    return f"sum by (path, pool) ({over_time}_over_time({series}[$__range]))"


_REQUESTS = 'bulkhead_requests_total{pool=~"$pool"}'
_FAILED = 'bulkhead_requests_failed_total{pool=~"$pool"}'
_LATENCY = 'bulkhead_request_duration_seconds_bucket{pool=~"$pool"}'
_QUEUED = 'bulkhead_request_queue_seconds_total{pool=~"$pool"}'
_NOT_UP = (
    'label_replace(haproxy_server_status{proxy=~"pool_$pool", proxy!~".*:long", state!="UP"}, '
    '"pool", "$1", "proxy", "pool_(.*)")'
)
_REQUEST_PANELS = (
    _chart("Requests", "ops", {"{{pool}}": _rate(_REQUESTS, "pool")}),
    _chart(
        "Error rate", "percentunit", {"{{pool}}": f"{_rate(_FAILED, 'pool')} / {_rate(_REQUESTS, 'pool')}"}
    ),
    _chart("Latency, 95th percentile", "s", {"{{pool}}": _quantile(0.95, _rate(_LATENCY, "pool, le"))}),
    _chart("Responses by status", "ops", {"{{class}}": _rate(_REQUESTS, "class")}),
    _chart(
        "Failed requests by server",
        "ops",
        {"{{server}}": f'label_replace({_rate(_FAILED, "server")}, "server", "no server", "server", "")'},
    ),
    _chart(
        "Latency percentiles", "s", {f"p{n}": _quantile(n / 100, _rate(_LATENCY, "le")) for n in (50, 95, 99)}
    ),
    _chart(
        "Requests by server", "ops", {"{{server}}": _rate(_REQUESTS.replace("}", ', server!=""}'), "server")}
    ),
    _chart(
        "Servers down or drained", "short", {"{{pool}}": f"max by (pool) (sum by (pool, host) ({_NOT_UP}))"}
    ),
    _chart(
        "Mean wait for a server", "s", {"{{pool}}": f"{_rate(_QUEUED, 'pool')} / {_rate(_REQUESTS, 'pool')}"}
    ),
    Panel(
        "Pools",
        (
            Query("Failed", f"round({_total(_FAILED, 'pool')})"),
            Query("Requests", f"round({_total(_REQUESTS, 'pool')})"),
            Query("Error rate", f"{_total(_FAILED, 'pool')} / {_total(_REQUESTS, 'pool')}", "percentunit"),
            *(Query(f"p{n}", _quantile(n / 100, _total(_LATENCY, "pool, le")), "s") for n in (50, 95, 99)),
        ),
        labels=("pool",),
    ),
    Panel(
        "Slowest paths",
        (
            Query("Mean time", f"{_slow_path('seconds')} / {_slow_path('requests')}", "s"),
            Query("Queries", f"round({_slow_path('queries')} / {_slow_path('counted_requests')})"),
            Query("Query time", f"{_slow_path('query_seconds')} / {_slow_path('counted_requests')}", "s"),
            Query("Slow requests in 5 min, peak", _slow_path("requests", "max")),
        ),
        labels=("path", "pool"),
    ),
)

# Hosts may have different texts for one statement, and the join needs exactly one.
_TEXTS = "topk by (queryid) (1, group by (queryid, query) (last_over_time(pg_statement_info[$__range])))"
_STATEMENT_SECONDS, _STATEMENT_CALLS = (
    f"sum by (query) (({_total(metric, 'queryid')} > 0) * on (queryid) group_left (query) {_TEXTS})"
    for metric in ("pg_statement_seconds_total", "pg_statement_calls_total")
)
_CONNECTIONS = "sum by (host) (pg_stat_database_numbackends) / max by (host) (pg_settings_max_connections)"
_DATABASE_PANELS = (
    _chart(
        "Transactions",
        "ops",
        {
            "committed": _rate("pg_stat_database_xact_commit"),
            "rolled back": _rate("pg_stat_database_xact_rollback"),
        },
    ),
    _chart(
        "Connections, of the maximum",
        "percentunit",
        {"{{host}}": _CONNECTIONS},
    ),
    _chart("Longest transaction", "s", {"{{host}}": "max by (host) (pg_stat_activity_max_tx_duration)"}),
    Panel(
        "Slowest statements",
        (
            Query("Total time", _STATEMENT_SECONDS, "s"),
            Query("Mean time", f"{_STATEMENT_SECONDS} / {_STATEMENT_CALLS}", "s"),
            Query("Calls", f"round({_STATEMENT_CALLS})"),
        ),
        labels=("query",),
    ),
    _chart("Primary", "short", {"{{host}}": "max by (host) (patroni_primary)"}, "standbys"),
    _chart(
        "Replication lag",
        "bytes",
        {"{{application_name}}": "max by (application_name) (pg_stat_replication_pg_wal_lsn_diff)"},
        "standbys",
    ),
    _chart(
        "Rows changed",
        "ops",
        {verb: _rate(f"pg_stat_database_tup_{verb}") for verb in ("inserted", "updated", "deleted")},
    ),
    _chart(
        "Size", "bytes", {"{{datname}}": 'max by (datname) (pg_database_size_bytes{datname!~"template."})'}
    ),
    _chart(
        "PgBouncer clients",
        "short",
        {state: f"sum(pgbouncer_pools_client_{state}_connections)" for state in ("active", "waiting")},
        "pooling",
    ),
    _chart(
        "etcd disk sync, 99th percentile",
        "s",
        {"{{host}}": _quantile(0.99, _rate("etcd_disk_wal_fsync_duration_seconds_bucket", "host, le"))},
    ),
    _chart("Cache memory", "bytes", {"{{host}}": "sum by (host) (bulkhead_cache_memory_bytes)"}, "caches"),
)

_TASKS = 'bulkhead_tasks_total{queue=~"$queue"}'
_FAILED_TASKS = 'bulkhead_tasks_total{queue=~"$queue", outcome="failed"}'
_TASK_SECONDS = 'bulkhead_task_run_seconds_total{queue=~"$queue"}'
_TASK_WAIT = 'bulkhead_task_wait_seconds_bucket{queue=~"$queue"}'
_QUEUE_PANELS = (
    _chart(
        "Messages waiting",
        "short",
        {"{{queue}}": 'max by (queue) (rabbitmq_detailed_queue_messages_ready{queue=~"$queue"})'},
        "brokers",
    ),
    _chart(
        "Age of the oldest message",
        "s",
        {"{{queue}}": 'max by (queue) (bulkhead_queue_oldest_message_age_seconds{queue=~"$queue"})'},
        "brokers",
    ),
    _chart(
        "Wait, 95th percentile",
        "s",
        {"{{queue}}": _quantile(0.95, _rate(_TASK_WAIT, "queue, le"))},
        "workers",
    ),
    _chart("Tasks by outcome", "ops", {"{{outcome}}": _rate(_TASKS, "outcome")}, "workers"),
    _chart(
        "Failed tasks",
        "ops",
        {"{{queue}}": f"{_rate(_FAILED_TASKS, 'queue')} or 0 * {_rate(_TASKS, 'queue')}"},
        "workers",
    ),
    _chart("Busy worker processes", "short", {"{{queue}}": _rate(_TASK_SECONDS, "queue")}, "workers"),
    Panel(
        "Tasks",
        (
            Query("Failed", f"round({_total(_FAILED_TASKS, 'task, queue')})"),
            Query("Runs", f"round({_total(_TASKS, 'task, queue')})"),
            Query(
                "Mean time", f"{_total(_TASK_SECONDS, 'task, queue')} / {_total(_TASKS, 'task, queue')}", "s"
            ),
        ),
        labels=("task", "queue"),
        needs="workers",
    ),
)

_HOST = '{host=~"$host"}'
_CPU = '1 - avg by (host) (rate(node_cpu_seconds_total{host=~"$host", mode="idle"}[$__rate_interval]))'
_MEMORY = f"max by (host) (1 - node_memory_MemAvailable_bytes{_HOST} / node_memory_MemTotal_bytes)"
_DISK = f"max by (host) (1 - node_filesystem_avail_bytes{_HOST} / (node_filesystem_size_bytes > 0))"
_NETWORK = 'node_network_%s_bytes_total{host=~"$host", device!="lo"}'
_HOST_PANELS = (
    _chart("CPU", "percentunit", {"{{host}}": _CPU}),
    _chart("Memory", "percentunit", {"{{host}}": _MEMORY}),
    _chart("Fullest file system", "percentunit", {"{{host}}": _DISK}),
    _chart(
        "Busiest disk",
        "percentunit",
        {"{{host}}": f"max by (host) (rate(node_disk_io_time_seconds_total{_HOST}[$__rate_interval]))"},
    ),
    _chart("Network in", "Bps", {"{{host}}": _rate(_NETWORK % "receive", "host")}),
    _chart("Network out", "Bps", {"{{host}}": _rate(_NETWORK % "transmit", "host")}),
    Panel(
        "Hosts",
        (
            Query("Exporters down", f"sum by (host) (1 - up{_HOST})"),
            Query("Failed units", f"sum by (host) (bulkhead_unit_failed{_HOST} or 0 * up{_HOST})"),
            Query("CPU", _CPU, "percentunit"),
            Query("Memory", _MEMORY, "percentunit"),
            Query("Fullest file system", _DISK, "percentunit"),
            Query("Uptime", f"time() - max by (host) (node_boot_time_seconds{_HOST})", "s"),
        ),
        labels=("host",),
    ),
)

PAGES = (
    Page("requests", _REQUEST_PANELS, "pool", "bulkhead_request_queue_seconds_total"),
    Page("database", _DATABASE_PANELS),
    Page(
        "queues",
        _QUEUE_PANELS,
        "queue",
        '{__name__=~"rabbitmq_detailed_queue_consumers|bulkhead_tasks_total"}',
    ),
    Page("hosts", _HOST_PANELS, "host", "up"),
)


def pages_of(inventory: Inventory) -> list[Page]:
    """The pages without the panels of tiers and features that the environment lacks."""
    has_queues = any(own.application.get("queues") for own in inventory.per_application)
    has = {
        "": True,
        "standbys": len(inventory.hosts("databases")) > 1,
        "caches": inventory.hosts("caches"),
        "pooling": any(own.application.get("pooling") for own in inventory.per_application),
        "brokers": has_queues and inventory.hosts("brokers"),
        "workers": has_queues and inventory.hosts("workers"),
    }
    pages = [
        replace(page, panels=tuple(panel for panel in page.panels if has[panel.needs])) for page in PAGES
    ]
    return [page for page in pages if page.panels]
