---
- name: Read the current users
  ansible.builtin.slurp:
    path: /etc/valkey/users{{ valkey_suffix }}.acl
  register: __valkey_last_users
  failed_when: false # a new member has none
  no_log: true

- name: Write the users
  bulkhead_files:
    files:
      - path: /etc/valkey/users{{ valkey_suffix }}.acl
        template: users.acl.j2
        group: valkey
        mode: "0640"
        secret: true
  register: __valkey_users_file

# Before the other files, which have the new passwords of administrator and replicas. A member that is not running reads
# the users when it starts.
- name: Load the users
  ansible.builtin.command: # noqa: no-handler
    argv: ["{{ __valkey_member_program }}", call, ACL, LOAD]
    removes: /etc/valkey/member{{ valkey_suffix }}.json
  when: __valkey_users_file is changed
  register: __valkey_load
  changed_when: __valkey_load.rc == 0
  failed_when: __valkey_load.rc not in [0, 5]
