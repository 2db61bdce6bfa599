---
argument_specs:
  main:
    short_description: The exporters that the monitors scrape
    description:
      - Installs Debian's exporters for the host, PostgreSQL and PgBouncer. They use TLS, and accept only the
        certificates of the monitors.
      - Installs C(bulkhead-metrics.service), which exports the facts that only Bulkhead knows.
      - Removes the exporters that the host no longer needs, and Prometheus from a former monitor. It does not touch
        packages that it has not configured.
    options:
      exporters_suffix:
        type: str
        default: ""
        description: For an additional application, `-NAME`. It ends the names of its files, units and programs.
      exporters_monitors:
        type: list
        elements: dict
        default: []
        description: The monitors, each with its name and address. Without any, the host has no exporters.
      exporters_ports:
        type: dict
        default: {prometheus-node-exporter: 9100}
        description: The port of each exporter of this host, by Debian package.
      exporters_collectors:
        type: dict
        default: {certificates: {}}
        description: The settings of each collector of C(bulkhead-metrics.service) on this host. They contain passwords.
      exporters_statements:
        type: int
        default: 40
        description: Number of SQL statements reported by total time. A quarter as many are added by mean time.
