---
argument_specs:
  main:
    short_description: PgBouncer, so that thousands of clients share a small pool of PostgreSQL connections
    description:
      - PgBouncer runs alongside PostgreSQL (role postgres). A client holds a connection to PostgreSQL only during a
        transaction.
      - Clients need TLS, the password of their PostgreSQL role, and a listed address. PgBouncer stores no passwords. It
        queries PostgreSQL for the verifier of each client that logs in.
      - Changing a setting or certificate does not close any connection.
    options:
      pgbouncer_databases:
        type: list
        elements: dict
        default: []
        description: Databases of the local PostgreSQL. Without any, the role does nothing.
        options:
          name:
            type: str
            required: true
            description: Name of the database.
          owner:
            type: str
            required: true
            description: Role that owns the database. Its members can log in as well.
          login:
            type: str
            description: Role that PgBouncer itself uses. By default the owner.
          client_addresses:
            type: list
            elements: str
            required: true
            description: Addresses from which clients can log in, including load balancers in between.
      pgbouncer_port:
        type: int
        default: 6432
        description: Port of PgBouncer with TLS.
      pgbouncer_connections:
        type: int
        default: 50
        description: Maximum connections to PostgreSQL per database.
      pgbouncer_max_clients:
        type: int
        default: 10000
        description: Maximum client connections.
      pgbouncer_queue_timeout_seconds:
        type: int
        default: 20
        description: A client that waits this long for a connection to PostgreSQL is disconnected.
      pgbouncer_monitored:
        type: bool
        default: false
        description: Lets the exporter read the statistics through the local socket.
