---
# Sessions are separate units and survive these. A restart makes the reload unnecessary, and a start in this run makes
# both unnecessary.
- name: Restart the sessions' socket
  ansible.builtin.systemd_service:
    name: "{{ __repository_ssh_unit }}-session.socket"
    state: restarted
    daemon_reload: true
  when: not __repository_ssh_bare and __repository_ssh_socket_start is not changed

- name: Restart the repositories' sshd
  bulkhead_rolling:
    systemd_service:
      name: repository-sshd.service
      state: restarted
      daemon_reload: true
  throttle: 1
  register: __repository_ssh_restart
  when: not __repository_ssh_bare and __repository_ssh_start is not changed

- name: Reload the repositories' sshd
  bulkhead_rolling:
    systemd_service:
      name: repository-sshd.service
      state: reloaded
  throttle: 1
  when: >-
    not __repository_ssh_bare and __repository_ssh_start is not changed
    and __repository_ssh_restart | default({}) is not changed
