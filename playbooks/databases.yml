---
# First, so that rebuilt members can reach the others again.
- name: Fencing
  ansible.builtin.import_playbook: fencing.yml

# Backup repositories come before the databases, which archive their WAL there. S3 needs no host.
- name: Backup repositories
  hosts: backups:builders:databases
  gather_facts: false
  vars:
    __has_repository: >-
      {{ pgbackrest_key | length > 0 and inventory_hostname in pgbackrest_hosts | map(attribute='name') }}
  tasks:
    - name: Check that the backups stay where they are
      ansible.builtin.include_role:
        name: pgbackrest
        tasks_from: location
      when: pgbackrest_key | length > 0 and inventory_hostname in pgbackrest_members | map(attribute='name')

    - name: Finish the play on hosts without a repository
      bulkhead_checkpoint: {end_of_play: true}
      when: not __has_repository
      tags: always

    - name: Skip hosts without a repository
      ansible.builtin.meta: end_host
      when: not __has_repository

    - name: Issue the host's certificate
      ansible.builtin.import_role:
        name: pki

    - name: Set up the repository
      ansible.builtin.import_role:
        name: pgbackrest
        tasks_from: repository

    - name: Set up the repository for volume backups
      ansible.builtin.import_role:
        name: volume_backups
        tasks_from: repository
      when: volume_backup_sources | length > 0
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always

# etcd before Patroni, which stores the primary's lease in it. All hosts in one batch, because a new etcd cluster forms
# only if a majority of its members start together.
- name: Databases
  hosts: databases
  roles:
    - role: pki
      tags: pki
    - role: etcd
      tags: etcd
    - role: postgres
      tags: postgres
      vars:
        postgres_pgbackrest: >-
          {{ pgbackrest_key | length > 0 and pgbackrest_hosts | length + pgbackrest_s3 | length > 0 }}
    - role: pgbouncer
      tags: pgbouncer
    - role: pgbackrest
      tags: pgbackrest
    - role: restore
      tags: restore
  tasks:
    # Not import_role, whose condition would also apply to the role's handlers.
    - name: Upgrade etcd, which had to wait for Patroni
      ansible.builtin.include_role:
        name: etcd
        tasks_from: upgrade
        apply: {tags: etcd}
      when: __etcd_waits and not postgres_recovering
      tags: etcd
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always

# Before the application's settings refer to these ports.
- name: Load balancers in front of PgBouncer
  hosts: load_balancers
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - name: Route the PgBouncer ports to the databases
      ansible.builtin.include_role:
        name: haproxy
        tasks_from: pgbouncer
      when: haproxy_pgbouncer_port | default(0) > 0
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
