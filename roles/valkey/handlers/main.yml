---
- name: Restart valkey-watch
  ansible.builtin.systemd_service:
    name: valkey-watch{{ valkey_suffix }}.service
    state: restarted
    daemon_reload: true
  when: not ansible_check_mode and __valkey_watch_start | default({}) is not changed

# Valkey rereads both files, even if their names are the same.
- name: Read the node's certificate again
  ansible.builtin.command:
    argv: ["{{ __valkey_member_program }}", call, CONFIG, SET, tls-cert-file, "{{ pki_directory }}/node.crt"]
  register: __valkey_read
  changed_when: __valkey_read.rc == 0
  failed_when: __valkey_read.rc not in [0, 5] # 5: it is not running, and reads them when it starts
  listen: node certificate changed
  when: not ansible_check_mode and __valkey_start | default({}) is not changed

- name: Restart Valkey's members
  ansible.builtin.include_tasks: restart.yml
  when: not ansible_check_mode and __valkey_start | default({}) is not changed
        and __valkey_start | default({}) is not failed
