---
# Installed alongside Debian's package, which still provides the unit, the user and etcdctl. The file name contains a
# digest or version, so the running binary is never overwritten, and a new one changes the unit.
- name: Locate the binary on the controller
  ansible.builtin.set_fact:
    __etcd_given: "{{ etcd_program | project_program('etcd_program') }}"
  when: etcd_program | length > 0

- name: Copy the binary
  ansible.builtin.copy:
    src: "{{ __etcd_given.path }}"
    dest: "{{ __etcd_program }}"
    owner: root
    group: root
    mode: "0755"
  diff: false
  when: etcd_program | length > 0

- name: Look for the binary
  ansible.builtin.stat:
    path: "{{ __etcd_program }}"
    get_checksum: false
  register: __etcd_binary

- name: Download the pinned release
  ansible.builtin.command:
    argv: [sh, -c, "{{ lookup('ansible.builtin.template', 'download.sh.j2') }}"]
    expand_argument_vars: false
    creates: "{{ __etcd_program }}"
  when: etcd_program | length == 0 and not __etcd_binary.stat.exists
  any_errors_fatal: true

- name: Check the binary's version
  etcd_version:
    program: "{{ __etcd_program }}"
    endpoints: "{{ __etcd_other_endpoints }}"
    ca_path: "{{ etcd_pki_directory }}/ca.crt"
    old_patroni: "{{ etcd_old_patroni }}"
  when: __etcd_binary.stat.exists or not ansible_check_mode
  any_errors_fatal: true
