---
# One member is enough. Without no_log, because the module hides passwords and its errors must be readable.
- name: Configure users, their prefixes and authentication
  etcd_access:
    endpoints: "{{ etcd_members | map(attribute='address') | map('regex_replace', '^(.*)$', '\\1:2379') }}"
    ca_path: "{{ etcd_pki_directory }}/ca.crt"
    root_password: "{{ etcd_root_password }}"
    previous_root_passwords: "{{ etcd_previous_root_passwords }}"
    users: "{{ etcd_users }}"
  run_once: true
  when: not __etcd_bare
