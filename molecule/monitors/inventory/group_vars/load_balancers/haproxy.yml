---
# All requests come from the network's gateway.
haproxy_rate_limit_exempt: [198.18.41.1]
haproxy_threads: 1
