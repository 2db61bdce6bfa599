---
# For the latest release, this means Debian's etcd, Patroni and RabbitMQ, and neither a firewall nor a disk budget.
environment_name: upgrade
node_memory_megabytes: 6144
public_names: [journal.example]
volumes: []
# All requests come from the network's gateway.
haproxy_rate_limit_exempt: [198.18.70.1]
haproxy_threads: 1
# lab/webhook
monitor_receivers: {team: {kind: webhook}}
monitor_secrets: {team: "http://127.0.0.1:9099/alerts"}
