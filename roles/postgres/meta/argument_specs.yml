---
argument_specs:
  main:
    short_description: PostgreSQL with Patroni, quorum commit and automatic failover
    description:
      - Patroni runs PostgreSQL, keeps the primary's lease in etcd and fails over automatically. A commit is
        acknowledged when the primary and a quorum of standbys have it.
      - Network logins need TLS and scram-sha-256, and an address that C(pg_hba) lists. The superuser has no password
        and can only use the local socket.
      - Changed settings cause a reload. If Patroni reports that a setting needs a restart, members restart one at a
        time, standbys first. The primary switches over before its restart. Restarts are refused while a member is
        missing or not streaming.
      - The service postgres-watch re-clones a standby that needs WAL which the primary has removed, one member at a
        time.
      - HAProxy forwards PostgreSQL connections in TCP mode, so they come from the load balancers' addresses.
        C(client_addresses) must therefore list the load balancers as well as the clients.
    options:
      postgres_cluster_name:
        type: str
        required: true
        description: Patroni's scope and name of the data directory. It cannot be changed later.
      postgres_members:
        type: list
        elements: dict
        required: true
        description: All members of the cluster.
        options:
          name:
            type: str
            required: true
            description: Name of the host in the inventory.
          address:
            type: str
            required: true
            description: Internal address of the host.
      postgres_pip_environment:
        type: dict
        default: {}
        description: Environment variables for pip when it installs Patroni, for example C(PIP_INDEX_URL).
      postgres_databases:
        type: list
        elements: dict
        default: []
        description: Databases, each with its owner. Others stay unchanged.
        options:
          name:
            type: str
            required: true
            description: Name of the database.
          owner:
            type: str
            required: true
            description: Name of the role that owns the database.
          login:
            type: str
            description: Name of the role that logs in and acts as the owner. By default the owner logs in itself.
          password:
            type: str
            required: true
            no_log: true
            description: Password of the role that logs in. The next run applies a new value.
          connections:
            type: int
            required: true
            description: Connections that the database needs. Also the role's connection limit, unless C(limit) is set.
          limit:
            type: int
            description: Connection limit of the role, if it may have more. -1 means unlimited.
          client_addresses:
            type: list
            elements: str
            required: true
            description: Addresses from which the role can log in, including load balancers in between.
          collation:
            type: str
            default: und
            description: An ICU language tag, or C for code points. An existing database keeps its own.
          extensions:
            type: list
            elements: str
            default: []
            description: >-
              Extensions that are installed on all members and created in the database. Others are not removed.
      postgres_extension_packages:
        type: dict
        default: {}
        description: Debian packages of additional extensions, by extension name.
      postgres_preloaded_libraries:
        type: list
        elements: str
        default: []
        description: Additional libraries for shared_preload_libraries. A change causes a rolling restart.
      postgres_monitored:
        type: bool
        default: false
        description: Lets the exporter log in, and loads pg_stat_statements. A change restarts all members.
      postgres_import_peers:
        type: list
        elements: str
        default: []
        description: >-
          Addresses of the PostgreSQL servers at the other end of C(bulkhead db.import). They can log in as the role
          C(bulkhead_import), and replicate the databases. Adding the first address or removing the last one causes a
          rolling restart.
      postgres_max_connections:
        type: int
        default: 150
        description: Maximum connections to one server. A change causes a rolling restart.
      postgres_reserved_connections:
        type: int
        default: 8
        description: Part of postgres_max_connections that applications cannot use.
      postgres_memory_megabytes:
        type: int
        required: true
        description: The database's share of the host's memory. It determines the sizes of caches and sorts.
      postgres_etcd_addresses:
        type: list
        elements: str
        required: true
        description: Addresses of etcd's members. This host's own address is tried first.
      postgres_etcd_user:
        type: str
        default: patroni
        description: Patroni's user in etcd.
      postgres_etcd_password:
        type: str
        required: true
        no_log: true
        description: Password of that user.
      postgres_rest_password:
        type: str
        required: true
        no_log: true
        description: Password of user C(patroni) for changes through Patroni's REST API.
      postgres_replication_password:
        type: str
        required: true
        no_log: true
        description: Password of the role C(replicator), for streaming and cloning.
      postgres_rewind_password:
        type: str
        required: true
        no_log: true
        description: Password of the role C(rewinder), with which a former primary rejoins (pg_rewind).
      postgres_ttl_seconds:
        type: int
        default: 20
        description: A primary that cannot renew its lease for this long is replaced. Patroni's minimum is 20.
      postgres_loop_wait_seconds:
        type: int
        default: 5
        description: Interval at which Patroni checks its server and renews the lease.
      postgres_retry_timeout_seconds:
        type: int
        default: 5
        description: Time for Patroni to retry etcd and PostgreSQL before it gives up the lease.
      postgres_wal_sender_timeout_seconds:
        type: int
        default: 5
        description: A standby that is unresponsive for this long is disconnected.
      postgres_synchronous_node_count:
        type: int
        default: 1
        description: Standbys that must confirm a commit.
      postgres_primary_start_seconds:
        type: int
        default: 15
        description: Time for a crashed primary to recover before a standby takes over.
      postgres_watchdog:
        type: str
        choices: [automatic, required, "off"]
        default: automatic
        description: Whether Patroni uses /dev/watchdog, which resets the primary's host if Patroni hangs.
      postgres_kept_wal_megabytes:
        type: int
        default: 2048
        description: WAL that the primary keeps for disconnected standbys.
      postgres_reserved_disk_megabytes:
        type: int
        default: 2048
        description: Free disk space below which a member drops WAL that waits for the archive or a standby.
      postgres_archive_command:
        type: str
        default: ""
        description: Command that archives a WAL file for backups. Without one, nothing is archived.
      postgres_pgbackrest:
        type: bool
        default: false
        description: Whether role pgbackrest manages the archive. Then no empty database is created where backups exist.
      postgres_recovering:
        type: bool
        default: false
        description: Install and configure, but start nothing. For `bulkhead recover`.
      postgres_archive_timeout_seconds:
        type: int
        default: 60
        description: Maximum time until a change is archived.
      postgres_api_ca_file:
        type: str
        default: "{{ pki_directory }}/ca.crt"
        description: The CAs of the clients of Patroni's REST API.
      postgres_wait_seconds:
        type: int
        default: 300
        description: Maximum time for a start, a clone, a switchover or a restart before the run fails.
