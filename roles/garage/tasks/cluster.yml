---
- name: Let later converges check the members, the bucket and the key
  bulkhead_check:
    succeeds: "{{ __garage_member_program }} verify"

- name: Form the cluster
  when: not ansible_check_mode
  tags: covered
  block:
    - name: Read the member's identity
      ansible.builtin.command:
        argv: ["{{ __garage_member_program }}", identity]
      changed_when: false
      register: __garage_identity

    # Only the member with the newest layout acts. An empty one would start a second cluster.
    - name: Assign the members, and create the bucket and its key
      ansible.builtin.command:
        argv: "{{ [__garage_member_program, 'apply'] + ['--accept-lost-members'] * garage_accept_lost_members | bool }}"
        stdin: "{{ ansible_play_hosts | map('extract', hostvars, ['__garage_identity', 'stdout']) | join('\n') }}"
      register: __garage_apply
      changed_when: __garage_apply.stdout | length > 0
      any_errors_fatal: true # the application must not switch to a key that does not work

    - name: Wait until the member accepts the key
      ansible.builtin.command:
        argv: ["{{ __garage_member_program }}", wait]
      changed_when: false

- name: Compare the members, the bucket and the key
  ansible.builtin.command:
    argv: ["{{ __garage_member_program }}", verify]
  when: ansible_check_mode and not __garage_bare
  check_mode: false
  register: __garage_verify
  changed_when: __garage_verify.rc != 0
  failed_when: false # a dry run only reports the difference

- name: Start garage-proxy, which puts the member in service
  bulkhead_service:
    name: garage-proxy.service
    enabled: true
    state: started
  when: not __garage_bare

- name: Restore the quorum of a member that has served alone
  ansible.builtin.command:
    argv: ["{{ __garage_member_program }}", restore-quorum]
  when: not ansible_check_mode
  register: __garage_quorum
  changed_when: __garage_quorum.stdout | length > 0
  tags: covered

- name: Check that no uploads are left behind
  ansible.builtin.command:
    argv: ["{{ __garage_member_program }}", require-imported, "{{ garage_previous_directory }}"]
  when: garage_previous_directory | length > 0 and not __garage_bare
  check_mode: false
  changed_when: false
  any_errors_fatal: true # before any host switches
