---
- name: Write programs, units and Patroni's settings
  bulkhead_files:
    files:
      - path: [/etc/systemd/system/patroni.service.d, /etc/patroni]
        directory: true
        mode: "0755"
      # SQL that a restore runs before the database accepts clients.
      - path: /etc/patroni/after-restore
        directory: true
        group: postgres
        mode: "0750"
      - path: /etc/patroni/after-restore/logins.sql
        template: logins.sql.j2
        group: postgres
        mode: "0640"
        secret: true
      - path: [/root/.config, /root/.config/patroni]
        directory: true
        mode: "0700"
      - path: /etc/systemd/system/patroni.service.d/bulkhead.conf
        template: patroni.service.j2
        mode: "0644"
        notify: Restart PostgreSQL's members
      - "{{ {'postgres-watch': 'Restart postgres-watch'} | node_programs }}"
      - path: /etc/systemd/system/postgres-watch.service
        template: postgres-watch.service.j2
        mode: "0644"
        notify: Restart postgres-watch
      - path: /etc/patroni/config.yml
        template: patroni.yml.j2
        group: postgres
        mode: "0640"
        secret: true
        # Checks only the syntax, because Patroni's own check also needs free ports and etcd.
        validate: /usr/bin/python3 -c 'import sys, yaml; yaml.safe_load(open(sys.argv[1]))' %s
        notify: Reload Patroni
  register: __postgres_files

# The default path of patronictl for root.
- name: Link Patroni's settings for patronictl
  ansible.builtin.file:
    path: /root/.config/patroni/patronictl.yaml
    src: /etc/patroni/config.yml
    state: link
    force: true # in a dry run, the file may not exist yet
  tags: covered

- name: Let later converges check the link
  bulkhead_check:
    succeeds: test /root/.config/patroni/patronictl.yaml -ef /etc/patroni/config.yml
