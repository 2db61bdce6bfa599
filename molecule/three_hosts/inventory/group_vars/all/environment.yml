---
environment_name: three_hosts
node_memory_megabytes: 4096
public_names: [journal.example]
volumes: []
release_store: .molecule/three_hosts/releases
# tests/health_checked_site.py checks every second.
lb_drain_notice_seconds: 3
# All requests come from the network's gateway.
haproxy_rate_limit_exempt: [198.18.45.1]
haproxy_threads: 1
