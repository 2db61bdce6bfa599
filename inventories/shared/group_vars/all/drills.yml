---
# Limits for drills (`bulkhead drill`). docs/load-balancers.md#drills lists the limits for each fault.

# Time until new connections succeed again after a load balancer fails.
drill_gap_ms: 500
# Duration of split-brain: the remaining lifetime of an address on a frozen host, or the time to resolve a network
# partition.
drill_overlap_ms: 2000
# Planned failovers and partitions between load balancers must not affect requests.
drill_failed: 0
# Broken connections on addresses of healthy load balancers. In a planned failover or a partition, on all addresses.
drill_broken: 0
# Too short for users to notice, or for clients to time out.
drill_wait_ms: 50
