---
# Only a changed unit restarts it. Clients on the primary then reconnect.
- name: Restart PgBouncer
  ansible.builtin.systemd_service:
    name: pgbouncer.service
    state: restarted
    daemon_reload: true
  register: __pgbouncer_restart
  when: not ansible_check_mode and __pgbouncer_start is not changed

- name: Reload PgBouncer
  ansible.builtin.systemd_service:
    name: pgbouncer.service
    state: reloaded
  when: >-
    not ansible_check_mode and __pgbouncer_start is not changed and __pgbouncer_restart | default({}) is not changed

# The role postgres applies a new certificate before this role has run. The directory exists while PgBouncer runs.
- name: Reload PgBouncer's certificate
  ansible.builtin.command:
    cmd: systemctl kill --signal=HUP pgbouncer.service
    removes: /run/pgbouncer
  changed_when: true
  listen: node certificate changed
