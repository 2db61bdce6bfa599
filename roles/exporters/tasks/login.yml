---
- name: Prepare PostgreSQL for its exporter
  when: "'prometheus-postgres-exporter' in exporters_ports and not __exporters_bare"
  become: true
  become_user: postgres
  block:
    - name: Check whether this is a primary that lacks the role or the extension
      community.postgresql.postgresql_query:
        login_unix_socket: /run/postgresql
        login_db: postgres
        query: >-
          SELECT NOT pg_is_in_recovery() AND NOT (
          coalesce(pg_has_role(to_regrole('prometheus'), 'pg_monitor', 'MEMBER'), false)
          AND EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_stat_statements')) AS missing
      register: __exporters_database
      failed_when: false # monitoring must converge while a member is down; its alert reports that

    - name: Create the role and the extension
      ansible.builtin.command:
        cmd: psql -X1 --set=ON_ERROR_STOP=1 --file=/etc/patroni/after-restore/monitoring.sql
      when: __exporters_database.query_result[0].missing | default(false)
      changed_when: true
