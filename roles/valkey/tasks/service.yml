---
- name: Start valkey-watch, which manages the member's role
  bulkhead_service:
    name: valkey-watch{{ valkey_suffix }}.service
    enabled: true
    state: started
    daemon_reload: "{{ __valkey_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not ansible_check_mode # in a dry run, the unit may not exist yet
  register: __valkey_watch_start

- name: Start Valkey
  bulkhead_service:
    name: valkey-server{{ valkey_suffix | replace('-', '@') }}.service
    enabled: true
    state: started
  when: not __valkey_bare
  register: __valkey_start

- name: Apply changes
  ansible.builtin.meta: flush_handlers

- name: Do not repeat the restarts if a later task fails
  bulkhead_checkpoint:

- name: Wait until this member is the primary or in sync
  ansible.builtin.command:
    argv: ["{{ __valkey_member_program }}", wait, --wait, "{{ valkey_wait_seconds }}"]
  changed_when: false
  when: not ansible_check_mode
