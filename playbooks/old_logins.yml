---
# Revokes the logins that `bulkhead secrets --rotate` has replaced. Only after every play has finished on every host,
# and each host of the application has shown that it no longer uses one.
- name: Old logins
  hosts: all:!localhost
  gather_facts: false
  vars:
    __is_rotated: "{{ login_suffix | length + previous_passwords | length > 0 }}"
    # `bulkhead converge` has skipped their play, because they have their settings already.
    __verified_hosts: >-
      {{ converge_skipped['Application servers'] + converge_skipped['Workers'] if converge_skipped is defined else [] }}
    # Evaluated at each use, so a host that fails in this play counts too.
    __everyone_is_converged: >-
      {{ ansible_limit is not defined and not ansible_check_mode
         and ansible_run_tags | list == ['all'] and ansible_skip_tags | difference(['preflight']) | length == 0
         and ansible_play_hosts_all | difference(ansible_play_hosts) | length == 0
         and groups | tier_hosts(runs_application=true) | reject('in', __verified_hosts)
             | map('extract', hostvars) | selectattr('release_settings_written', 'undefined') | length == 0 }}
    __may_revoke: >-
      {{ __everyone_is_converged
         and groups | tier_hosts(runs_application=true) | map('extract', hostvars, '__logins_in_use')
             | map(attribute='results', default=[{}]) | flatten
             | map(attribute='rc', default=1) | select | length == 0 }}
  tasks:
    - name: Retire PgBouncer if the application no longer uses it
      ansible.builtin.include_role:
        name: pgbouncer
        tasks_from: retire.yml
      when: >-
        inventory_hostname in groups[databases_group] and pgbouncer_databases | default([]) | length == 0
        and __everyone_is_converged

    - name: Revoke the old logins
      when: __is_rotated
      block:
        - name: Wait until the application uses only the new logins
          ansible.builtin.command:
            cmd: /usr/local/lib/bulkhead/release{{ item.suffix }} logins {{ item.login | quote }} --wait 60
          loop: "{{ application_logins }}"
          when: inventory_hostname in groups | tier_hosts(runs_application=true) and __everyone_is_converged
          register: __logins_in_use
          changed_when: false # read-only

        - name: Lock the old PostgreSQL logins
          ansible.builtin.include_role:
            name: postgres
            tasks_from: old_logins.yml
          when: inventory_hostname in groups[databases_group] and __may_revoke

        - name: Remove the old etcd logins
          ansible.builtin.include_role:
            name: etcd
            tasks_from: old_logins.yml
          when: inventory_hostname in groups[databases_group] and __may_revoke

        - name: Remove the old RabbitMQ logins
          ansible.builtin.include_role:
            name: rabbitmq
            tasks_from: old_logins.yml
          when: inventory_hostname in groups[brokers_group] | default([]) and __may_revoke

        - name: Remove the old Valkey logins
          ansible.builtin.include_role:
            name: valkey
            tasks_from: old_logins.yml
          when: inventory_hostname in groups[caches_group] | default([]) and __may_revoke

        - name: Remove those of the additional applications
          ansible.builtin.include_tasks: tasks/application.yml
          vars: {application_roles: [valkey], application_tasks: old_logins.yml}
          loop: "{{ additional_caches }}"
          loop_control: {loop_var: application_scope}
          when: inventory_hostname in groups[caches_group] | default([]) and __may_revoke

        - name: Revoke the old keys to the uploads
          ansible.builtin.include_role:
            name: garage
            tasks_from: old_logins.yml
          when: inventory_hostname in (groups | tier_hosts(group='object_stores'))[:1] and __may_revoke

        - name: Revoke those of the additional applications
          ansible.builtin.include_tasks: tasks/application.yml
          vars: {application_roles: [garage], application_tasks: old_logins.yml}
          loop: "{{ additional_applications }}"
          loop_control: {loop_var: application_scope}
          when: inventory_hostname in (groups | tier_hosts(group='object_stores'))[:1] and __may_revoke
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
