---
- name: Restart garage-watch
  ansible.builtin.systemd_service:
    name: garage-watch.service
    state: restarted
    daemon_reload: true
  when: not ansible_check_mode

# A member refuses to restart while another is down, so a failure stops the others too.
- name: Restart Garage's members one at a time
  ansible.builtin.command:
    argv: ["{{ __garage_member_program }}", restart]
  changed_when: true
  throttle: 1
  when: not ansible_check_mode and __garage_start.results[0] | default({}) is not changed

- name: Reload garage-proxy
  ansible.builtin.command: # noqa: command-instead-of-module  # the module would start it before the member has joined
    cmd: systemctl try-reload-or-restart garage-proxy.service
  changed_when: true
  listen: node certificate changed
  when: not ansible_check_mode and __garage_start is defined
