---
__valkey_member_program: /usr/local/lib/bulkhead/valkey-member{{ valkey_suffix }}

# On the loopback only.
__valkey_nobody_port: "{{ valkey_port - 100 if valkey_suffix else 6378 }}"

# A dry run on a new host: no service exists yet.
__valkey_bare: "{{ ansible_check_mode and __valkey_install is changed }}"

# ACL lines of logins that a rotation has replaced. Hosts that do not have the new login yet still use them.
__valkey_kept_logins: >-
  {{ (__valkey_last_users.content | default('') | b64decode).splitlines()
     | select('match', 'user (' ~ valkey_login_names | map('regex_escape') | join('|') ~ ')(_[0-9]+)? on ')
     | reject('match', 'user (' ~ valkey_users | map(attribute='name') | map('regex_escape') | join('|') ~ ') on ')
     if valkey_login_names | length > 0 else [] }}

# Settings of valkey-member.
__valkey_member:
  address: "{{ node_address }}"
  port: "{{ valkey_port }}"
  others: "{{ valkey_members | length - 1 }}"
  nobody_port: "{{ __valkey_nobody_port }}"
  user: bulkhead-operator
  password: "{{ valkey_operator_password }}"
  etcd:
    ETCD_ADDRESSES: "{{ valkey_etcd_addresses | map('regex_replace', '$', ':2379') | join(',') }}"
    ETCD_USER: "{{ valkey_etcd_user }}"
    ETCD_PASSWORD: "{{ valkey_etcd_password }}"
    ETCD_PREFIX: /cache{{ valkey_suffix | replace('-', '/') }}/
    ETCD_CA_FILE: "{{ pki_directory }}/ca.crt"
