---
# Every change of a user, password, role or permission raises this number.
- name: Let later converges check the users
  bulkhead_check:
    output_of: >-
      curl --silent --fail --noproxy '*' --cacert {{ pki_directory | quote }}/ca.crt
      https://{{ etcd_members[0].address }}:2379/metrics | grep '^etcd_debugging_auth_revision '
  run_once: true

# One member is enough. Without no_log, because the module hides passwords and its errors must be readable.
- name: Configure users, their prefixes and authentication
  etcd_access:
    endpoints: "{{ etcd_members | map(attribute='address') | map('regex_replace', '^(.*)$', '\\1:2379') }}"
    ca_path: "{{ pki_directory }}/ca.crt"
    root_password: "{{ etcd_root_password }}"
    previous_root_passwords: "{{ etcd_previous_root_passwords }}"
    users: "{{ etcd_users }}"
  run_once: true
  when: not __etcd_bare
  tags: covered
