---
environment_name: unattended
node_memory_megabytes: 3800  # what the kernel leaves of 4 GB
public_names: [journal.example]
firewall_enabled: true
volumes: []
release_store: .molecule/unattended/releases
# All requests come from the network's gateway.
haproxy_rate_limit_exempt: [198.18.60.1]
haproxy_threads: 1

base_disk_budget: true
pki_renew_on_deploy: true
journal_upload_enabled: true
etcd_version: "3.5"
postgres_patroni: pypi
rabbitmq_version: "4.2"

# lab/webhook
monitor_receivers: {team: {kind: webhook}}
monitor_secrets: {team: "http://127.0.0.1:9099/alerts"}
