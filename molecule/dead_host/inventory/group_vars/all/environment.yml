---
environment_name: dead_host
node_memory_megabytes: 3800  # what the kernel leaves of 4 GB
public_names: [journal.example]
firewall_enabled: true
volumes: []
release_store: .molecule/dead_host/releases
# All requests come from the network's gateway.
haproxy_rate_limit_exempt: [198.18.58.1]
haproxy_threads: 1

dns_failover_provider: rfc2136  # prepare.yml generates its key

# lab/webhook
monitor_receivers:
  team: {kind: webhook}
  pager: {kind: pagerduty, url: "http://127.0.0.1:9099/pagerduty"}
monitor_secrets:
  team: http://127.0.0.1:9099/alerts
  pager: integration-key
