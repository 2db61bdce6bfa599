---
# The packages provide the unit, the user and etcdctl. policy_rc_d keeps them from starting a single-member cluster.
- name: Install etcd
  bulkhead_packages:
    name: [etcd-server, etcd-client]
    policy_rc_d: 101
  register: __etcd_install

- name: Let etcd read the host's key
  ansible.builtin.user:
    name: etcd
    groups: "{{ pki_group }}"
    append: true
    create_home: false
    system: true
  notify: Restart etcd

- name: Install the etcd binary
  ansible.builtin.import_tasks: program.yml

- name: Check for data on the member's disk
  ansible.builtin.find:
    paths: /var/lib/etcd
    patterns: [formed, member]
    file_type: any
    recurse: true
    depth: 2
  register: __etcd_disk
