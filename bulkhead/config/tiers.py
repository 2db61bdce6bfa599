"""One record for each tier. Preflight, `status`, the firewall, AWS, the playbooks and the docs read them.

A host can be in several tiers. `bulkhead status` loads this module, so it must not import pydantic.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Literal, Protocol

from bulkhead.config.applications import has_cache
from bulkhead.config.footprint import APPLICATION_UNITS, Footprint


@dataclass(frozen=True)
class Secret:
    name: str
    kind: Literal["password", "authority key", "authority certificate", "ssh host key"]
    why: str
    group: str = ""  # preflight requires the secret only if this group has hosts
    optional: bool = False  # without it, a feature is off


@dataclass(frozen=True)
class Port:
    first: int
    sources: tuple[str, ...]  # the groups that may connect
    purpose: str
    last: int = 0  # of a range
    protocol: Literal["tcp", "udp", "vrrp"] = "tcp"
    variable: str = ""  # overrides the numbers in the hosts' firewall (config/firewall.py)
    per_application: bool = False  # an additional application has `first` plus its slot


@dataclass(frozen=True)
class Endpoint:
    """Metrics that the monitors scrape from every host of a tier, over TLS."""

    job: str  # the label in Prometheus
    port: int
    path: str = "/metrics"
    parameters: tuple[tuple[str, str], ...] = ()  # of the URL
    port_variable: str = ""  # overrides the port
    feature: str = ""  # exists only if the application's description has this key
    exporter: str = ""  # the Debian package and unit that role exporters installs for it

    @property
    def scraped_port(self) -> Port:
        return Port(self.port, ("monitors",), f"metrics ({self.job})", variable=self.port_variable)


@dataclass(frozen=True)
class Memory:
    """A tier's claim to the memory of a host that it shares with others (config/capacity/memory.py)."""

    minimum: int  # megabytes
    weight: int  # 0: it needs no more than the minimum


@dataclass(frozen=True)
class Tier:
    group: str  # the default name; the variable GROUP_group can rename it
    title: str  # of one host
    playbook: str  # playbooks/NAME.yml converges it
    step: int  # its position in playbooks/site.yml: after the tiers that it depends on
    prefix: str = ""  # of host names in a cloud; empty if it has no instances of its own
    required: bool = False
    majority: bool = False  # its members need a quorum, so their number is odd
    runs_application: bool = False
    needs_ipv4: bool = False  # its services write node_address where IPv6 would need brackets
    needs_system_ca: bool = False  # its clients verify it only against the system's trust store
    units: tuple[str, ...] = ()  # must run on every host
    facts: tuple[str, ...] = ()  # `status` collects them: functions of the tier's probe.py
    login: str = ""  # the function of its login.py that logs in as the application
    login_target: str = ""  # as in "cannot log in to the cache"
    reserved_users: tuple[str, ...] = ()  # the application's user cannot have these names
    data: Mapping[str, str] = field(default_factory=dict, hash=False)  # on the data disk: directory -> owner
    disks: Mapping[str, str] = field(default_factory=dict, hash=False)  # `status` watches: glob -> contents
    ports: tuple[Port, ...] = ()
    secrets: tuple[Secret, ...] = ()
    metrics: tuple[Endpoint, ...] = ()  # besides NODE_METRICS
    memory: Memory | None = None  # None: it plans with no memory of its own

    @property
    def all_ports(self) -> tuple[Port, ...]:
        """`ports`, and one entry for every port that the monitors scrape."""
        endpoints = {endpoint.port: endpoint for endpoint in reversed((NODE_METRICS, *self.metrics))}
        return (*self.ports, *(endpoints[port].scraped_port for port in sorted(endpoints)))


NODE_METRICS = Endpoint("node", 9100, exporter="prometheus-node-exporter")  # on every host
PROMETHEUS = Endpoint("prometheus", 9090)
ALERTMANAGER = Endpoint("alertmanager", 9093)

VIP_UNITS = ("keepalived.service", "bulkhead-address-guard.service")  # only with virtual IPs
CATCH_UP_UNIT = "bulkhead-catch-up.service"  # only if several hosts run the application
DNS_UNIT = "bulkhead-dns-failover.service"  # only with dns_failover_provider

# Values of Port.variable that stand for several ports.
POOLS, POSTGRES_ROLES = "pools", "haproxy_postgres_roles"

_CLIENTS = ("app_servers", "workers")
_APPLICATION_MEMORY = Memory(minimum=0, weight=6)  # its description sets the minimum
# Without the group `backups`, other hosts have the repository (backup_hosts.py).
_BACKUP_DATA = {"/var/lib/pgbackrest": "postgres"}
_BACKUP_PORTS = (
    Port(8432, ("databases",), "database backups", variable="pgbackrest_port"),
    Port(8433, ("filers", "object_stores", *_CLIENTS), "volume backups", variable="volume_backups_port"),
)
JOURNAL_PORT = Port(19532, ("all",), "journal upload")  # on every host
_CATCH_UP_PORT = Port(
    8435, _CLIENTS, "releases between hosts", variable="release_catch_up_port", per_application=True
)
_GUARD_PORT = Port(8406, ("load_balancers",), "VIP owners", protocol="udp", variable="keepalived_guard_port")

# The order assigns the hosts' addresses in a cloud, so new tiers go last.
_RECORDS = (
    Tier(
        group="load_balancers",
        title="load balancer",
        playbook="load_balancers",
        step=100,
        prefix="lb",
        memory=Memory(minimum=128, weight=1),
        required=True,
        needs_ipv4=True,
        units=("haproxy.service", *VIP_UNITS),
        facts=("addresses", "haproxy", "alive", "holds", "given_up", "traffic"),
        ports=(
            Port(0, ("load_balancers",), "keepalived", protocol="vrrp"),
            replace(_GUARD_PORT, sources=("load_balancers", "witnesses")),
            Port(8407, ("load_balancers",), "DNS failover", variable="dns_failover_port"),
            Port(9999, ("load_balancers",), "HAProxy's runtime API", variable="haproxy_runtime_port"),
            Port(10000, ("load_balancers",), "HAProxy's shared counters", variable="haproxy_peers_port"),
            Port(5432, _CLIENTS, "PostgreSQL, primary and standbys", last=5433, variable=POSTGRES_ROLES),
            Port(5432, ("databases",), "PostgreSQL, to verify a restore"),
            Port(6432, _CLIENTS, "PgBouncer, primary and standbys", last=6433, variable=POSTGRES_ROLES),
            Port(5671, _CLIENTS, "RabbitMQ", variable="haproxy_rabbitmq_port"),
            Port(6379, _CLIENTS, "Valkey", variable="haproxy_valkey_port", per_application=True),
            Port(3900, _CLIENTS, "uploads"),
        ),
        secrets=(
            Secret("haproxy_stats_password", "password", "HAProxy's statistics page and metrics"),
            Secret("acme_account_key", "authority key", "the account at the public CA", optional=True),
        ),
        metrics=(Endpoint("haproxy", 8404, port_variable="haproxy_statistics_port"),),
    ),
    Tier(
        group="app_servers",
        title="application server",
        playbook="app_servers",
        step=80,
        prefix="app",
        memory=_APPLICATION_MEMORY,
        required=True,
        runs_application=True,
        needs_ipv4=True,
        units=("request-buffer.service", "request-queue.service"),
        facts=("release", "busy"),
        ports=(
            Port(1024, ("load_balancers",), "the application's pools", last=65535, variable=POOLS),
            _CATCH_UP_PORT,
        ),
        secrets=(Secret("repository_ssh_host_key", "ssh host key", "the repositories' sshd on all servers"),),
    ),
    Tier(
        group="databases",
        title="database host",
        playbook="databases",
        step=20,
        prefix="db",
        memory=Memory(minimum=256, weight=3),
        required=True,
        majority=True,
        needs_ipv4=True,
        units=("patroni.service", "etcd.service"),
        facts=("patroni", "etcd", "etcd_members", "operations", "backups"),
        login="database_login",
        login_target="the database",
        reserved_users=("postgres", "replicator", "rewinder", "pgbouncer", "public", "none"),
        data={"/var/lib/postgresql": "postgres", "/var/lib/etcd": "etcd"},
        disks={
            "/var/lib/postgresql/*/*": "the database",
            "/var/lib/postgresql/*/*/pg_wal": "its WAL",
            "/var/lib/etcd": "etcd",
        },
        ports=(
            Port(2379, ("databases", "workers", "caches", "filers"), "etcd"),
            Port(2380, ("databases",), "etcd's members"),
            Port(5432, ("databases", "load_balancers", *_CLIENTS), "PostgreSQL"),
            Port(6432, ("load_balancers", *_CLIENTS), "PgBouncer", variable="pgbouncer_port"),
            Port(8008, ("databases", "load_balancers"), "Patroni"),
        ),
        secrets=(
            Secret("etcd_root_password", "password", "etcd's root user, which manages users and roles"),
            Secret("etcd_patroni_password", "password", "Patroni's user in etcd, prefix /service/"),
            Secret("etcd_operator_password", "password", "the operations' user in etcd, prefix /bulkhead/"),
            Secret("etcd_scheduler_password", "password", "the scheduler's user in etcd, prefix /scheduler/"),
            Secret("patroni_rest_password", "password", "changes through Patroni's REST API"),
            Secret("postgres_replication_password", "password", "replication to the standbys"),
            Secret("postgres_rewind_password", "password", "pg_rewind, after a failover"),
            Secret("postgres_application_password", "password", "the application's database role"),
            Secret("postgres_backup_key", "password", "encrypts the databases' backups", optional=True),
        ),
        metrics=(
            Endpoint("etcd", 2381),
            Endpoint("patroni", 8008),
            Endpoint("postgres", 9187, exporter="prometheus-postgres-exporter"),
            Endpoint("pgbouncer", 9127, feature="pooling", exporter="prometheus-pgbouncer-exporter"),
        ),
    ),
    Tier(
        group="brokers",
        title="broker",
        playbook="brokers",
        step=30,
        prefix="mq",
        memory=Memory(minimum=512, weight=2),
        majority=True,
        needs_ipv4=True,
        needs_system_ca=True,
        units=("rabbitmq-server.service", "rabbitmq-watch.service"),
        facts=("members", "queues", "critical", "metrics"),
        login="broker_login",
        login_target="the brokers",
        reserved_users=("operator", "guest"),
        data={"/var/lib/rabbitmq": "rabbitmq"},
        disks={"/var/lib/rabbitmq": "the broker"},
        ports=(
            Port(4369, ("brokers",), "RabbitMQ's members"),
            Port(25672, ("brokers",), "RabbitMQ's members"),
            # For `rabbitmqctl list_queues` and the like, the other members connect to the tool.
            Port(35672, ("brokers",), "RabbitMQ's CLI tools", last=35682),
            Port(5671, ("brokers", "load_balancers", *_CLIENTS), "RabbitMQ"),
        ),
        secrets=(
            Secret("rabbitmq_erlang_cookie", "password", "connections between brokers and their tools"),
            Secret("rabbitmq_application_password", "password", "the application's user on the brokers"),
            Secret("rabbitmq_operator_password", "password", "the brokers' read-only user operator"),
        ),
        metrics=(
            Endpoint("rabbitmq", 15691),
            Endpoint(
                "rabbitmq_queues",
                15691,
                "/metrics/detailed",
                (("family", "queue_coarse_metrics"), ("family", "queue_consumer_count")),
            ),
        ),
    ),
    Tier(
        group="caches",
        title="cache host",
        playbook="caches",
        step=40,
        prefix="cache",
        memory=Memory(minimum=128, weight=1),
        needs_ipv4=True,
        needs_system_ca=True,
        units=("valkey-server.service", "valkey-watch.service"),
        facts=("cache",),
        login="cache_login",
        login_target="the cache",
        reserved_users=("default",),
        ports=(
            Port(6379, ("caches", "load_balancers"), "Valkey", variable="valkey_port", per_application=True),
        ),
        secrets=(
            Secret("etcd_cache_password", "password", "the cache's user in etcd, prefix /cache/", "caches"),
            Secret("valkey_application_password", "password", "the application's user in Valkey", "caches"),
            Secret("valkey_operator_password", "password", "Valkey's local administrator", "caches"),
            Secret("valkey_replication_password", "password", "replication from the primary", "caches"),
        ),
    ),
    Tier(
        group="workers",
        title="worker",
        playbook="workers",
        step=70,
        prefix="worker",
        memory=_APPLICATION_MEMORY,
        runs_application=True,
        facts=("release", "task_runs"),
        ports=(_CATCH_UP_PORT,),
    ),
    Tier(
        group="filers",
        title="filer",
        playbook="filers",
        step=50,
        prefix="nfs",
        needs_ipv4=True,
        units=("nfs-server.service",),
        ports=(Port(2049, _CLIENTS, "NFS"), Port(7788, ("filers",), "replication in a pair")),
    ),
    Tier(
        group="builders",
        title="builder",
        playbook="builders",
        step=60,
        prefix="build",
        required=True,
        data=_BACKUP_DATA,
        ports=_BACKUP_PORTS,
    ),
    Tier(
        group="backups",
        title="backup host",
        playbook="databases",
        step=10,
        prefix="backup",
        data=_BACKUP_DATA,
        ports=_BACKUP_PORTS,
    ),
    Tier(
        group="witnesses",
        title="witness",
        playbook="witnesses",
        step=90,
        majority=True,
        units=("bulkhead-address-witness.service",),
        ports=(_GUARD_PORT,),
    ),
    Tier(
        group="monitors",
        title="monitor",
        playbook="monitors",
        step=110,
        prefix="monitor",
        memory=Memory(minimum=896, weight=0),  # Alertmanager, and Prometheus with 32 targets
        units=("prometheus.service", "prometheus-alertmanager.service"),
        facts=("prometheus", "alertmanager"),
        disks={"/var/lib/prometheus": "metrics"},
        ports=(Port(9094, ("monitors",), "Alertmanager's cluster"),),
        metrics=(PROMETHEUS, ALERTMANAGER),
    ),
    Tier(
        group="object_stores",
        title="object store",
        playbook="object_stores",
        step=45,
        memory=Memory(minimum=192, weight=0),
        needs_ipv4=True,
        units=("garage-proxy.service", "garage-watch.service", "garage.service"),
        facts=("object_store",),
        login="uploads_login",
        login_target="the object store",
        disks={"/var/lib/garage": "uploads"},
        ports=(
            Port(3901, ("object_stores",), "Garage's members"),
            Port(3902, ("load_balancers", "object_stores"), "uploads"),
        ),
        secrets=(
            Secret("garage_cluster_password", "password", "connections between members", "object_stores"),
            Secret("garage_application_password", "password", "the key to the uploads", "object_stores"),
        ),
    ),
)

TIERS: Mapping[str, Tier] = {tier.group: tier for tier in _RECORDS}
# Every tier comes after those that it depends on.
CONVERGE_ORDER = tuple(sorted(_RECORDS, key=lambda tier: tier.step))


class _Inventory(Protocol):
    def hosts(self, group: str) -> Iterable[Any]: ...


def tiers_of(inventory: _Inventory, host_name: str) -> list[Tier]:
    """The tiers of a host, in the order in which they converge."""
    return [
        tier for tier in CONVERGE_ORDER if any(host.name == host_name for host in inventory.hosts(tier.group))
    ]


def application_units(units: Iterable[str], application: Mapping[str, Any]) -> list[str]:
    """An application's own instances of these units."""
    unused = () if has_cache(application) else TIERS["caches"].units
    own = (unit for unit in units if unit in APPLICATION_UNITS and unit not in unused)
    return [Footprint.of(application).unit(unit) for unit in own]
