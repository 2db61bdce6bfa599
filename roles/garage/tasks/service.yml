---
- name: Start Garage and garage-watch
  bulkhead_service:
    name: "{{ item }}.service"
    enabled: true
    state: started
  loop: [garage, garage-watch]
  when: not __garage_bare
  register: __garage_start

# Members with different secrets cannot connect, so a rolling restart would only take longer.
- name: Apply a new secret
  when: not ansible_check_mode and '/etc/garage/secret' in __garage_files.changed_paths
  block:
    - name: Hold the requests to all members
      ansible.builtin.command:
        argv: ["{{ __garage_member_program }}", hold]
      changed_when: true
      when: __garage_start.results[0] is not changed

    - name: Restart all members with the new secret
      ansible.builtin.command:
        argv: ["{{ __garage_member_program }}", restart, --at-once]
      changed_when: true
