---
# policy_rc_d keeps the package from starting PgBouncer as PostgreSQL's superuser.
- name: Install PgBouncer
  bulkhead_packages:
    name: pgbouncer
    policy_rc_d: 101
  register: __pgbouncer_install

# A separate user: PostgreSQL lets it log in only as the databases' owners (role postgres).
- name: Create PgBouncer's user, which can read the host's key
  ansible.builtin.user:
    name: pgbouncer
    groups: "{{ pki_group }}"
    append: true
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin
