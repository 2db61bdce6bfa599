---
garage_members: "{{ uploads_hosts | node_servers(hostvars) }}"
garage_suffix: "{{ application_suffix }}"
garage_key: "{{ uploads_key }}"
garage_published: "{{ ((application | described).media or {}).url | default('', true) | length > 0 }}"
garage_previous_directory: "{{ '/srv/volumes/' ~ uploads_volume ~ '/media' if uploads_volume else '' }}"
garage_pki_directory: "{{ pki_directory }}"
garage_pki_group: "{{ pki_group }}"
garage_reserved_disk_megabytes: "{{ [3072, base_disk_reserve_megabytes | int] | max }}"
