---
# Only for applications whose description enables pooling. The client addresses are the same as for PostgreSQL.
pgbouncer_databases: >-
  {{ postgres_databases | rejectattr('name', 'in', all_applications | rejectattr('pooling') | map(attribute='name'))
     | map('dict2items')
     | map('selectattr', 'key', 'in', ['name', 'owner', 'login', 'client_addresses']) | map('list') | map('items2dict')
     if all_applications | selectattr('pooling') | list else [] }}
pgbouncer_monitored: "{{ postgres_monitored }}"
