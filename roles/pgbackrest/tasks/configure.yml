---
- name: Read where the backups went until now
  ansible.builtin.command:
    argv: [sed, --quiet, p, /etc/pgbackrest/repositories]
  check_mode: false # read-only
  changed_when: false # read-only
  failed_when: false # a new host has no such file
  register: __pgbackrest_before

# `bulkhead` keeps the repositories where they are. Plain ansible-playbook cannot, and neither can a host that is no
# longer a builder or a database host.
- name: Refuse to move the backups unless the inventory names their place
  ansible.builtin.assert:
    that:
      - __pgbackrest_left | select('in', __pgbackrest_eligible) | length == 0
      - __pgbackrest_before.stdout_lines | select('in', __pgbackrest_names) | length > 0
    quiet: true
    fail_msg: >-
      The backups would move from {{ __pgbackrest_before.stdout_lines | join(', ') }} to
      {{ __pgbackrest_names | join(', ') }}. List the hosts that should store them in the group `backups`
      (docs/backups.md), then converge again.
  vars:
    __pgbackrest_left: >-
      {{ __pgbackrest_before.stdout_lines | select('in', groups.all) | reject('in', __pgbackrest_names) }}
    __pgbackrest_eligible: "{{ groups | tier_hosts(group='databases') + groups | tier_hosts(group='builders') }}"
  when: not pgbackrest_s3 and __pgbackrest_left | length > 0 and groups | tier_hosts(group='backups') | length == 0
  any_errors_fatal: true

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
