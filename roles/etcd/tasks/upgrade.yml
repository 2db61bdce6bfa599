---
# For a member whose new binary had to wait for Patroni. playbooks/databases.yml includes this after role postgres.
- name: Check Patroni's versions again
  etcd_version:
    program: "{{ __etcd_program }}"
    ca_path: "{{ pki_directory }}/ca.crt"
    members: "{{ etcd_members }}"
  register: __etcd_recheck
  any_errors_fatal: true

- name: Refuse a binary that Patroni cannot use
  ansible.builtin.assert:
    that: ansible_check_mode or __etcd_recheck.blockers | length == 0
    quiet: true
    fail_msg: >-
      Before etcd is upgraded on {{ inventory_hostname }}, Patroni must be upgraded on
      {{ __etcd_recheck.blockers | join(', ') }}. Run `bulkhead converge`.
  any_errors_fatal: true

# If the run is interrupted after this, the file's mark makes the next one restart the member (ADR 43).
- name: Switch the unit to the new binary
  bulkhead_files:
    files:
      - path: "{{ __etcd_unit_file }}"
        template: etcd.service.j2
        mode: "0644"

- name: Restart the members one at a time
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ etcd_members | map(attribute='name') }}"
  loop_control:
    loop_var: __etcd_restarting
  when: inventory_hostname == __etcd_restarting and not ansible_check_mode
