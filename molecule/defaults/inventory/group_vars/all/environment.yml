---
environment_name: defaults
node_memory_megabytes: 3800  # what the kernel leaves of 4 GB
public_names: [journal.example]
volumes: []
# All requests come from the network's gateway.
haproxy_rate_limit_exempt: [198.18.60.1]
haproxy_threads: 1

# lab/webhook
monitor_receivers: {team: {kind: webhook}}
monitor_secrets: {team: "http://127.0.0.1:9099/alerts"}
