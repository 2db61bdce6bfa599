---
# Only if the application's description asks for it. Clients have the same addresses as those of PostgreSQL itself.
pgbouncer_databases: >-
  {{ postgres_databases | map('dict2items')
     | map('selectattr', 'key', 'in', ['name', 'owner', 'login', 'client_addresses']) | map('list') | map('items2dict')
     if application.pooling | default('', true) else [] }}
pgbouncer_monitored: "{{ postgres_monitored }}"
