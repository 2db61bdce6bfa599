"""Connection limits of a load balancer, derived from its HAProxy's memory."""

# A generous estimate, so that memory never runs out first: a session has two buffers of 32 KiB, TLS state on
# both sides, and with HTTP/2 several streams.
KIBIBYTES_PER_CONNECTION = 160
# Including internal connections, half the file descriptor limit of systemd and the kernel: each needs two.
MOST_PUBLIC_CONNECTIONS = 400_000
# Connections to databases and brokers have no TLS in HAProxy and need a quarter of that memory. No cluster
# needs more than this.
MOST_INTERNAL_CONNECTIONS = 16384


def haproxy_max_connections(memory_megabytes: int) -> int:
    """Public connections that fit into HAProxy's memory."""
    return min(MOST_PUBLIC_CONNECTIONS, int(memory_megabytes) * 1024 // KIBIBYTES_PER_CONNECTION)


def haproxy_internal_connections(memory_megabytes: int) -> int:
    """Connection limit of one frontend for databases or brokers."""
    return min(MOST_INTERNAL_CONNECTIONS, haproxy_max_connections(memory_megabytes) // 2)
