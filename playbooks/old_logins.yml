---
# Revokes the logins that `bulkhead secrets --rotate` has replaced. Only after a run in which every application host has
# received its settings, because any other could still use an old login.
- name: Old logins
  hosts: databases:brokers:caches:workers:app_servers
  gather_facts: false
  tasks:
    - name: Retire PgBouncer if the application no longer uses it
      ansible.builtin.include_role:
        name: pgbouncer
        tasks_from: retire.yml
      when: >-
        inventory_hostname in groups[databases_group] and pgbouncer_databases | default([]) | length == 0
        and __everyone_has_new_logins

    - name: Skip the rest without a rotation
      ansible.builtin.meta: end_play
      when: login_suffix | length + previous_passwords | length == 0

    - name: Lock the old PostgreSQL logins
      ansible.builtin.include_role:
        name: postgres
        tasks_from: old_logins.yml
      when: inventory_hostname in groups[databases_group] and __everyone_has_new_logins

    - name: Remove the old etcd logins
      ansible.builtin.include_role:
        name: etcd
        tasks_from: old_logins.yml
      when: inventory_hostname in groups[databases_group] and __everyone_has_new_logins

    - name: Remove the old RabbitMQ logins
      ansible.builtin.include_role:
        name: rabbitmq
        tasks_from: old_logins.yml
      when: inventory_hostname in groups[brokers_group] | default([]) and __everyone_has_new_logins

    - name: Remove the old Valkey logins
      ansible.builtin.include_role:
        name: valkey
        tasks_from: old_logins.yml
      when: inventory_hostname in groups[caches_group] | default([]) and __everyone_has_new_logins
  vars:
    # `bulkhead converge` has skipped their play, because they have their settings already.
    __verified_hosts: >-
      {{ converge_skipped['Application servers'] + converge_skipped['Workers'] if converge_skipped is defined else [] }}
    __everyone_has_new_logins: >-
      {{ ansible_limit is not defined and not ansible_check_mode
         and ansible_play_hosts_all | difference(ansible_play_hosts) | length == 0
         and groups | tier_hosts(runs_application=true) | reject('in', __verified_hosts)
             | map('extract', hostvars) | selectattr('release_settings_written', 'undefined') | length == 0 }}
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
