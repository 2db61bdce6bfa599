---
__firewall_program: /usr/local/lib/bulkhead/firewall
__firewall_saved: /etc/bulkhead/firewall.nft
__firewall_unit: /etc/systemd/system/bulkhead-firewall.service
__firewall_drop_in: /etc/systemd/system/nftables.service.d/bulkhead-firewall.conf

# From "listenaddress 0.0.0.0:22" of sshd, and "Listen=[::]:22 (Stream)" of its socket.
__firewall_ssh_ports: >-
  {{ __firewall_host.stdout | regex_findall('(?m)^(?:listenaddress |Listen=)\S*:(\d+)\b') | map('int') | list }}

__firewall_pools: >-
  {{ all_applications | map(attribute='pools') | map('dict2items') | flatten | map(attribute='value') }}
__firewall_current_ports: "{{ __firewall_pools | map(attribute='port') | list }}"
__firewall_saved_ports: >-
  {{ (__firewall_host.stdout | regex_findall('(?m)^# pools:(.*)') | join).split() | map('int') | list }}
__firewall_pool_ports: >-
  {{ (__firewall_current_ports + ([] if firewall_close_retired_pools else __firewall_retired_ports)) | sort
     if inventory_hostname in groups | tier_hosts(group='app_servers') else [] }}
__firewall_listen_ports: >-
  {{ __firewall_pools | selectattr('kind', 'eq', 'tcp') | map(attribute='listen_port') | list }}
