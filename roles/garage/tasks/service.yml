---
- name: Start Garage and garage-watch
  bulkhead_service:
    name: "{{ item }}.service"
    enabled: true
    state: started
  loop: [garage, garage-watch]
  when: not __garage_bare
  register: __garage_start

# Members with different secrets cannot connect, so a rolling restart would only take longer. Clients retry meanwhile.
- name: Restart all members with the new secret
  ansible.builtin.command:
    argv: ["{{ __garage_member_program }}", restart, --at-once]
  changed_when: true
  when: not ansible_check_mode and '/etc/garage/secret' in __garage_files.changed_paths
