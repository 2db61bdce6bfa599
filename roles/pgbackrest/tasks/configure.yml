---
- name: Write the settings and the programs
  bulkhead_files:
    files:
      - path: /etc/pgbackrest
        directory: true
        mode: "0755"
      # Below PostgreSQL's directory, because Patroni's service can write nowhere else.
      - path: "{{ ['', '/spool', '/lock', '/restore'] | map('regex_replace', '^', '/var/lib/postgresql/pgbackrest') }}"
        directory: true
        owner: postgres
        group: postgres
        mode: "0750"
      - path: /etc/pgbackrest/pgbackrest.conf
        template: pgbackrest.conf.j2
        group: postgres
        mode: "0640"
        secret: true
      - path: /etc/pgbackrest/repositories
        content: "{{ __pgbackrest_names | join('\n') }}\n"
        mode: "0644"
      - "{{ ['postgres-backup', 'pgbackrest-push', 'database-restore'] | node_programs }}"
      - path: /etc/systemd/system/postgres-backup@.service
        template: postgres-backup.service.j2
        mode: "0644"
      - path: /etc/systemd/system/postgres-backup.timer
        template: postgres-backup.timer.j2
        mode: "0644"
        notify: Restart the timer of the backups
  register: __pgbackrest_files
