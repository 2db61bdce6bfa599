---
# The hosts of the scenario `defaults`, with DNS failover. A fourth host, outside the inventory, serves DNS.
scenario:
  name: dead_host
ansible:
  playbooks:
    create: ../three_hosts/create.yml
    converge: ../cluster/converge.yml
verifier:
  options:
    # Shows the figures of docs/dead-host.md.
    capture: "no"
