---
# policy_rc_d keeps the package from starting Valkey without a password.
- name: Install Valkey
  bulkhead_packages:
    name: [valkey-server, python3]
    policy_rc_d: 101
  register: __valkey_install

- name: Let Valkey read the host's key
  ansible.builtin.user:
    name: valkey
    groups: "{{ pki_group }}"
    append: true
    create_home: false
    system: true
  notify: Restart Valkey's members
