---
__garage_member_program: /usr/local/lib/bulkhead/garage-member{{ garage_suffix }}
__garage_home: /opt/garage-{{ garage_package_sha256[:12] }}

# A dry run on a new host: no service exists yet.
__garage_bare: "{{ ansible_check_mode and not __garage_program.stat.exists }}"

# Settings of garage-member.
__garage_member:
  name: "{{ inventory_hostname }}"
  members: "{{ garage_members | items2dict(key_name='name', value_name='address') }}"
  key: "{{ garage_key }}"
  published: "{{ garage_published }}"
  reserved_bytes: "{{ garage_reserved_disk_megabytes * 1048576 }}"
