---
- name: Write the unit and the settings
  bulkhead_files:
    files:
      - path: /etc/systemd/system/pgbouncer.service.d
        directory: true
        mode: "0755"
      - path: /etc/systemd/system/pgbouncer.service.d/bulkhead.conf
        template: pgbouncer.service.j2
        mode: "0644"
        notify: Restart PgBouncer
      - path: /etc/pgbouncer/hba.conf
        template: hba.conf.j2
        mode: "0644"
        notify: Reload PgBouncer
      # PgBouncer must know the user, although the kernel authenticates it.
      - path: /etc/pgbouncer/exporter.txt
        content: |
          "prometheus" ""
        mode: "0644"
        when: "{{ pgbouncer_monitored }}"
      - path: /etc/pgbouncer/pgbouncer.ini
        template: pgbouncer.ini.j2
        mode: "0644"
        notify: Reload PgBouncer
      - path: /etc/patroni/after-restore
        directory: true
        group: postgres
        mode: "0750"
      # A restored database may be older than PgBouncer's role.
      - path: /etc/patroni/after-restore/pgbouncer.sql
        content: |
          SELECT 'CREATE ROLE pgbouncer LOGIN' WHERE to_regrole('pgbouncer') IS NULL \gexec
          {{ lookup('ansible.builtin.template', 'login.sql.j2') }}
        mode: "0644"
  register: __pgbouncer_files
