---
- name: Start Patroni
  bulkhead_service:
    name: patroni.service
    enabled: true
    state: started
    daemon_reload: "{{ __postgres_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not __postgres_bare
  register: __postgres_start

- name: Start postgres-watch, which re-clones standbys that cannot catch up
  bulkhead_service:
    name: postgres-watch.service
    enabled: true
    state: started
    daemon_reload: "{{ __postgres_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not ansible_check_mode # in a dry run, the unit may not exist yet
  register: __postgres_watch_start

- name: Apply changes
  ansible.builtin.meta: flush_handlers

- name: Do not repeat the restarts if a later task fails
  bulkhead_checkpoint:

# The first member creates the database, and the others clone it.
- name: Wait until the cluster has a primary
  bulkhead_wait:
    uri:
      url: "{{ __postgres_rest_url }}/cluster"
      ca_path: "{{ pki_directory }}/ca.crt"
    until: >-
      result.json.members | default([]) | selectattr('role', 'equalto', 'leader')
      | selectattr('state', 'equalto', 'running') | length == 1
    seconds: "{{ postgres_wait_seconds }}"
    delay: 2
  check_mode: false # read-only, and needed by later tasks
  when: not __postgres_bare
  register: __postgres_cluster
  tags: covered

# A standby that is still being cloned has no catalogs to show yet. The next converge then runs this play again.
- name: Let later converges check the member, the settings, the roles and the databases
  bulkhead_check:
    succeeds: >-
      {{ __postgres_curl }}/patroni | grep --invert-match '"pending_restart"'
      | grep --extended-regexp '"role": "primary"|"replication_state": "streaming"'
    output_of: >-
      {{ __postgres_curl }}/config && runuser -u postgres -- psql -XAt --set=ON_ERROR_STOP=1
      -c 'TABLE pg_authid ORDER BY 1' -c 'TABLE pg_auth_members ORDER BY 1'
      -c 'TABLE pg_db_role_setting ORDER BY 1, 2' -c 'SELECT datname, datdba FROM pg_database ORDER BY 1'

- name: Change passwords on the primary
  ansible.builtin.include_tasks: passwords.yml
  vars:
    __postgres_members_now: "{{ __postgres_cluster.json.members }}"
  when: not __postgres_bare

# A standby that is running but not streaming may have lost its primary.
- name: Wait until this member is the primary or a streaming standby
  bulkhead_wait:
    uri:
      url: "{{ __postgres_rest_url }}/cluster"
      ca_path: "{{ pki_directory }}/ca.crt"
    until: >-
      result.json.members | default([]) | selectattr('name', 'equalto', inventory_hostname)
      | selectattr('state', 'equalto', 'streaming') | length == 1
      or result.json.members | default([]) | selectattr('name', 'equalto', inventory_hostname)
      | selectattr('role', 'equalto', 'leader') | selectattr('state', 'equalto', 'running') | length == 1
    seconds: "{{ postgres_wait_seconds }}"
    delay: 2
  check_mode: false # read-only, and needed by later tasks
  when: not __postgres_bare
  register: __postgres_cluster
  tags: covered

# Retries, because Patroni reopens this listener for a new certificate and closes its connections.
- name: Read the settings of the cluster
  bulkhead_wait:
    uri:
      url: "{{ __postgres_rest_url }}/config"
      ca_path: "{{ pki_directory }}/ca.crt"
    seconds: "{{ __postgres_ha_loop_deadline_seconds }}"
  check_mode: false # read-only
  when: not __postgres_bare
  run_once: true
  register: __postgres_config
  tags: covered

- name: Change the settings of the cluster
  ansible.builtin.include_tasks: change_settings.yml
  when:
    - not ansible_check_mode
    - __postgres_config.json | combine(__postgres_cluster_settings, recursive=true) != __postgres_config.json

# Asks Patroni instead of using a handler, because the need for a restart may come from an earlier run.
- name: Find members that need a restart
  bulkhead_wait:
    uri:
      url: "{{ __postgres_rest_url }}/patroni"
      ca_path: "{{ pki_directory }}/ca.crt"
    seconds: "{{ __postgres_ha_loop_deadline_seconds }}"
  check_mode: false # read-only
  when: not __postgres_bare
  register: __postgres_self
  tags: covered

- name: Restart members that need it
  ansible.builtin.include_tasks: restart_waiting.yml
  when: not __postgres_bare and not ansible_check_mode and __postgres_self.json.pending_restart | default(false)

# The handler has done this already, unless the primary had to restart in place, which leaves its Patroni running.
- name: Restart members that run another release of Patroni
  ansible.builtin.include_tasks: restart.yml
  when: not ansible_check_mode and __postgres_self.json.patroni.version != __postgres_patroni_version

# The next tasks run on the primary. After a restart, that can be a member that needed none itself.
- name: Find the primary again
  bulkhead_wait:
    uri:
      url: "{{ __postgres_rest_url }}/cluster"
      ca_path: "{{ pki_directory }}/ca.crt"
    until: result.json.members | default([]) | selectattr('role', 'equalto', 'leader') | length == 1
    seconds: "{{ __postgres_ha_loop_deadline_seconds }}"
  check_mode: false # read-only
  when: not __postgres_bare
  register: __postgres_cluster
  tags: covered
