---
# The hosts that may read the metrics. Without any, the role removes what it has installed.
exporters_monitors: []

# The exporters of this host, by Debian package. The tier records determine them.
exporters_ports: {prometheus-node-exporter: 9100}

# Number of SQL statements that a database host reports, by total time. Each one adds four series.
exporters_statements: 40

# The only collector that needs no settings. group_vars/all/metrics.yml derives the others from the host's tiers.
exporters_collectors: {certificates: {}}

# For an additional application, `-NAME`. It ends the names of its files, units and programs.
exporters_suffix: ""
