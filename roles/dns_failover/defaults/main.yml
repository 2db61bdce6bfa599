---
# Off, because it needs a token that can change the zone.
dns_failover_provider: ""

# Environment variables of the driver. They are never shown.
dns_failover_secrets: {}

# Empty: all of public_names.
dns_failover_names: []

# The shared inventory lists the load balancers that serve their own addresses.
dns_failover_hosts: {}

# Off, because only checks of the public addresses notice a failed public interface.
dns_failover_private_checks: false

# Next to the port of the guard for virtual IPs.
dns_failover_port: 8407
