---
argument_specs:
  main:
    short_description: Takes failed load balancers out of DNS, and puts them back.
    description:
      - Runs after the roles pki and haproxy. See docs/network.md#dns-failover.
    options:
      dns_failover_provider:
        type: str
        default: ""
        description: "`rfc2136`, `cloudflare`, `hetzner`, or the path of your script in the project. Empty: off."
      dns_failover_secrets:
        type: dict
        default: {}
        no_log: true
        description: Environment variables of the provider's driver, such as its token.
      dns_failover_names:
        type: list
        elements: str
        default: []
        description: Names whose records it manages. Empty for all of `public_names`.
      dns_failover_hosts:
        type: dict
        default: {}
        description: The public addresses of each load balancer. Health checks use the first.
      dns_failover_private_checks:
        type: bool
        default: false
        description: Check the hosts' private addresses, if a firewall closes port 80 on the public ones.
      dns_failover_port:
        type: int
        default: 8407
        description: Port on which the load balancers exchange their votes.
