---
# A socket-activated sshd dies of a reload, because systemd still holds its port. A restart keeps the sessions.
- name: Reload sshd
  ansible.builtin.shell:
    cmd: >-
      if systemctl --quiet is-active ssh.socket; then systemctl try-restart ssh.service;
      else systemctl reload-or-restart ssh.service; fi
  changed_when: true

- name: Restart the journal
  ansible.builtin.systemd_service:
    name: systemd-journald.service
    state: restarted

- name: Restart the request log
  ansible.builtin.command: # noqa: command-instead-of-module  # the module has no try-restart
    cmd: systemctl try-restart systemd-journald@requests.service
  changed_when: true

- name: Restart time synchronisation
  ansible.builtin.systemd_service:
    name: systemd-timesyncd.service
    state: restarted
  when: __base_may_set_clock

- name: Apply the kernel settings
  ansible.builtin.command:
    cmd: sysctl --load /etc/sysctl.d/60-bulkhead.conf
  when: __base_own_kernel_settings
  changed_when: true

- name: Restart bulkhead-disk
  ansible.builtin.systemd_service:
    name: bulkhead-disk.service
    state: restarted
    daemon_reload: true
  when: not ansible_check_mode # the unit may not exist yet
