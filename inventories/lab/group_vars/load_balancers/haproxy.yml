---
# Tests and benchmarks all come from the address of the network's gateway.
haproxy_rate_limit_exempt: [198.18.0.1]
# Thirteen hosts share the cores.
haproxy_threads: 1
haproxy_check_timeout_seconds: 5
