---
environment_name: applications
node_memory_megabytes: 8192
public_names: [shop.example]
release_store: .molecule/applications/releases
# tests/health_checked_site.py checks every second.
lb_drain_notice_seconds: 3
# All requests come from the network's gateway.
haproxy_rate_limit_exempt: [198.18.62.1]
haproxy_threads: 1
# lab/webhook
monitor_receivers: {team: {kind: webhook}}
monitor_secrets: {team: "http://127.0.0.1:9099/alerts"}
