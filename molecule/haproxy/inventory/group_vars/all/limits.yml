---
haproxy_check_interval_seconds: 1
haproxy_slow_start_seconds: 1
# Few requests and a long window, so that even the slowest machine exceeds the limit.
haproxy_rate_limit_requests: 50
haproxy_rate_limit_window_seconds: 600
# The containers' host exceeds the limit on purpose in only one test, and uses another address for it.
haproxy_rate_limit_exempt: [198.18.12.1]
haproxy_proxy_protocol_sources: [198.18.12.22]
haproxy_trusted_proxies: [198.18.12.21, "2001:db8::/32"]
