---
- name: Restart the timers of the volumes' backups
  ansible.builtin.systemd_service:
    name: "{{ item }}.timer"
    state: restarted
    daemon_reload: true
  loop: [volume-backup, volume-backup-drill, volume-backup-missing]
  when: not ansible_check_mode and __volume_backups_start | default({}) is not changed

# It reads its certificate only when it starts.
- name: Restart the server of the volumes' backups
  ansible.builtin.systemd_service:
    name: restic-rest-server.service
    state: restarted
    daemon_reload: true
  listen: node certificate changed
  when: >-
    not ansible_check_mode and __volume_backups_server_start is defined and __volume_backups_server_start is not changed
