---
environment_name: uploads
node_memory_megabytes: 4096
public_names: [journal.example]
release_store: .molecule/uploads/releases
# tests/health_checked_site.py checks every second.
lb_drain_notice_seconds: 3
# All requests come from the network's gateway.
haproxy_rate_limit_exempt: [198.18.59.1]
haproxy_threads: 1
# So that the figures show the object store's delays, and not the database's.
haproxy_failover_hold_seconds: 0
