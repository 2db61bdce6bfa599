---
# Backups of volumes, in the same places as those of the databases (docs/backups.md#volume-backups).
volume_backup_clients: "{{ groups[workers_group] | default([]) or groups[app_servers_group] | default([]) }}"
volume_backup_stores: >-
  {{ pgbackrest_hosts
     | volume_stores(volume_backups_port | default(8433), pgbackrest_s3, [pgbackrest_s3_key, pgbackrest_s3_secret],
                     environment_name) }}
volume_backup_sources: "{{ query('per_application', '__volume_backup_sources') | flatten }}"
__volume_backup_sources: >-
  {{ volumes | default([], true) | rejectattr('id', 'eq', uploads_volume) | list
     + ([uploads_volume | mirror_volume(uploads_hosts, uploads_key)
         | combine({'address': (uploads_hosts[-1:] | node_servers(hostvars))[0].address})]
        if uploads_volume else []) }}
# Without the encryption key for database backups, volumes are not backed up.
volume_backups_volumes: >-
  {{ volume_backup_sources
     | volume_backups(inventory_hostname, volume_backup_clients, pgbackrest_key, volume_backup_stores,
                      application.media.volume | default('', true))
     if pgbackrest_key and volume_backup_stores else [] }}
# `_disk` reads the backup host's free space.
volume_backups_logins: "{{ (volume_backup_sources + [{'id': '_disk'}]) | volume_logins(pgbackrest_key) }}"
volume_backups_user: >-
  {{ '' if inventory_hostname in groups[filers_group] | default([])
           or inventory_hostname not in volume_backup_clients[:1] else application.name }}
# An hour after the databases' backup, and kept for as long. Those settings are in group_vars/databases.
volume_backup_database: "{{ (groups[databases_group] | default([]) + [inventory_hostname]) | first }}"
volume_backups_hour: "{{ (hostvars[volume_backup_database].pgbackrest_hour | default(2) | int + 1) % 24 }}"
volume_backups_kept_days: "{{ hostvars[volume_backup_database].pgbackrest_kept_days | default(0) | int }}"
volume_backups_packages: "{{ application.packages | default([], true) | select('in', ['git', 'mercurial']) | list }}"
volume_backups_ca_file: >-
  {{ pgbackrest_s3.ca_file | default('', true) if pgbackrest_s3 else '/etc/bulkhead/pki/ca.crt' }}
