---
__keepalived_programs: /usr/local/lib/bulkhead
# Directory of text files for Debian's prometheus-node-exporter.
__keepalived_metrics: /var/lib/prometheus/node-exporter
# Firewall mark and routing table for connections forwarded to the first peer. hand-over has the same number.
__keepalived_first_mark: 6200
# One on each side of HAProxy, for the current worker and for the old one after a reload.
__keepalived_entries_per_connection: 4
__keepalived_script_user: keepalived_script
# A dry run on a new host: units, directories and programs do not exist yet.
__keepalived_bare: "{{ ansible_check_mode and __keepalived_package is changed }}"
# The same for new units that this run would write.
__keepalived_unwritten: >-
  {{ ansible_check_mode and (__keepalived_package is changed or __keepalived_files.changed_paths | default([])
     | select('match', '/etc/systemd/system/bulkhead-') | length > 0) }}
__keepalived_witness_unwritten: "{{ ansible_check_mode and __keepalived_witness_files is changed }}"
__keepalived_cloud_unwritten: "{{ ansible_check_mode and __keepalived_cloud_files is changed }}"
__keepalived_script_files: [/etc/keepalived/floating-ip, /etc/keepalived/floating-ip.json]
__keepalived_cloud_packages:
  aws: python3-boto3
# Services that were started in this run need no reload. The variable is undefined after an early failure.
__keepalived_started: "{{ __keepalived_start is defined and __keepalived_start is changed }}"
