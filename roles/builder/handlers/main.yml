---
- name: Reload the builds' units
  ansible.builtin.systemd_service:
    daemon_reload: true
