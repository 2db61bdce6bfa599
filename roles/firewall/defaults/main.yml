---
# Turn it off only if another firewall protects the internal ports, or if the kernel has no nftables.
firewall_enabled: true

# Additional ports: a number, or {port, protocol, sources, group}.
firewall_open_ports: []

# Everyone, because operators' addresses change, and sshd accepts only keys.
firewall_ssh_sources: [0.0.0.0/0, "::/0"]

# Commands and playbooks set these two.
firewall_update_only: false
firewall_close_retired_pools: false
