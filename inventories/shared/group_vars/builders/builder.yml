---
builder_application: "{{ application.name }}"
builder_suffix: "{{ application_suffix }}"
builder_packages: "{{ application.packages | default([]) + application.build_packages | default([]) }}"
builder_is_shared: "{{ applications | default({}, true) | length > 0 }}"
builder_shares_host: "{{ inventory_hostname in groups | tier_hosts(runs_application=true) }}"

# Other tiers divide the whole memory among themselves, but usually leave a third unused: applications are
# rarely at their ceiling, and half of the database's share is page cache. Otherwise the kernel kills the build first.
builder_memory_percent: "{{ 33 if __builder_has_other_tiers else 85 }}"
builder_disk_megabytes_per_second: "{{ 100 if __builder_has_other_tiers else 0 }}"
__builder_has_other_tiers: >-
  {{ groups | tier_values('group', inventory_hostname)
     | reject('in', ['builders', 'backups', 'witnesses']) | length > 0 }}
