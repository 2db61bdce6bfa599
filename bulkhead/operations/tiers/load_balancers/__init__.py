"""Load balancers: moves of virtual IPs (VIPs), drains, and the checks around them.

A planned move breaks no connection. On the hosts, the keepalived role's `hand-over` program does the work. An
interrupted move needs no cleanup, because its kernel rules expire.
"""
