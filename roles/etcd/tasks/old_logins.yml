---
# Called when every host has the new logins (playbooks/old_logins.yml).
- name: Remove old logins
  etcd_access:
    endpoints: "{{ etcd_members | map(attribute='address') | map('regex_replace', '^(.*)$', '\\1:2379') }}"
    ca_path: "{{ pki_directory }}/ca.crt"
    root_password: "{{ etcd_root_password }}"
    users: "{{ etcd_users }}"
    remove_old: "{{ etcd_login_names }}"
  run_once: true
