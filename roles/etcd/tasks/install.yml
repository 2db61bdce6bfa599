---
# policy_rc_d keeps the package from starting its own single-member cluster.
- name: Install etcd
  bulkhead_packages:
    name: [etcd-server, etcd-client]
    policy_rc_d: 101
  register: __etcd_install

- name: Let etcd read the host's key
  ansible.builtin.user:
    name: etcd
    groups: "{{ etcd_pki_group }}"
    append: true
    create_home: false
    system: true
  notify: Restart etcd

- name: Install the custom etcd binary
  ansible.builtin.include_tasks: program.yml
  when: __etcd_is_custom

- name: Check for data on the member's disk
  ansible.builtin.find:
    paths: /var/lib/etcd
    patterns: [formed, member]
    file_type: any
    recurse: true
    depth: 2
  register: __etcd_disk
