---
# Names of the repositories in `bulkhead status`.
__pgbackrest_names: "{{ [pgbackrest_s3.bucket] if pgbackrest_s3 else pgbackrest_hosts | map(attribute='name') }}"
__pgbackrest_restore: /usr/local/lib/bulkhead/database-restore

# On a database host, pgbackrest.conf has the member's settings.
__pgbackrest_is_member: "{{ inventory_hostname in pgbackrest_members | map(attribute='name') }}"
__pgbackrest_server_settings: /etc/pgbackrest/{{ 'repository' if __pgbackrest_is_member else 'pgbackrest' }}.conf

__pgbackrest_kept_days: "{{ pgbackrest_kept_days | int or 35 }}"
__pgbackrest_min_kept_days: "{{ pgbackrest_kept_days | int or 7 }}"
