---
# Variables of role dns_failover.
dns_failover_hosts: >-
  {{ public_load_balancers | published_addresses(hostvars) if dns_failover_provider | default('') else {} }}
