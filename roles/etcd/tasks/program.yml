---
# The file name has a digest or version, so the running binary is never overwritten, and a new one changes the unit.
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
  tags: covered # by the next task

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
    ca_path: "{{ pki_directory }}/ca.crt"
    members: "{{ etcd_members }}"
  when: __etcd_binary.stat.exists or not ansible_check_mode
  register: __etcd_compatibility
  any_errors_fatal: true
  tags: covered # it matters only for a new binary, which changes the unit
