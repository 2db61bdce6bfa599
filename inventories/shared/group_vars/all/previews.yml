---
# What the tiers derive from `previews` (docs/previews.md). All are empty without it.
previews_domain: "{{ (previews | default({}, true)).domain | default('') | replace('*.', '') }}"
previews_host: >-
  {{ previews.host | default(groups[app_servers_group] | first, true) if previews_domain else '' }}
previews_names: "{{ ['*.' ~ previews_domain] if previews_domain else [] }}"
previews_ports: "{{ [8450] if inventory_hostname == previews_host else [] }}"
