---
# Backups of PostgreSQL. Both the databases and the repository hosts need these (docs/backups.md).
pgbackrest_stanza: "{{ environment_name }}"
pgbackrest_members: "{{ groups[databases_group] | default([]) | node_servers(hostvars) }}"
# Without this secret, no backups are taken, and existing ones cannot be read.
pgbackrest_key: "{{ postgres_backup_key | default('', true) }}"
pgbackrest_old_keys: "{{ postgres_old_backup_keys | default([], true) }}"
# A bucket, otherwise the hosts that bulkhead/config/backup_hosts.py chooses. `bulkhead` passes kept_backup_hosts
# if the backups are elsewhere than those of a new cluster would be.
pgbackrest_s3: "{{ backup_s3 | default({}, true) }}"
pgbackrest_s3_key: "{{ lookup('vars', pgbackrest_s3.key) if pgbackrest_s3.key | default('', true) else '' }}"
pgbackrest_s3_secret: "{{ lookup('vars', pgbackrest_s3.secret) if pgbackrest_s3.secret | default('', true) else '' }}"
pgbackrest_hosts: >-
  {{ [] if pgbackrest_s3 else groups | backup_hosts(kept_backup_hosts | default([])) | node_servers(hostvars) }}
