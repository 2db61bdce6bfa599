---
argument_specs:
  main:
    short_description: An nftables firewall that cannot lock the operator out.
    description:
      - Opens the public ports to everyone, and each internal port to the hosts that need it. New rules are reverted
        unless a new SSH connection succeeds. See docs/network.md#firewall.
    options:
      firewall_enabled:
        type: bool
        default: true
        description: Whether the host has the firewall. If false, the role removes it.
      firewall_open_ports:
        type: list
        elements: raw
        default: []
        description: >-
          Additional ports to open. Each is a TCP port open to everyone, or a mapping of C(port), C(protocol),
          C(sources) and C(group).
      firewall_ssh_sources:
        type: list
        elements: str
        default: [0.0.0.0/0, "::/0"]
        description: Addresses and networks that may connect to sshd, besides the inventory's hosts.
      firewall_update_only:
        type: bool
        default: false
        description: >-
          Skips unreachable hosts, and turns no firewall on or off. The commands pass it; do not set it in the
          inventory.
      firewall_close_retired_pools:
        type: bool
        default: false
        description: >-
          Closes the ports of removed pools. The last play of a full converge sets it; do not set it in the inventory.
