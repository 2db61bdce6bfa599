---
- name: Restart Prometheus
  ansible.builtin.systemd_service:
    name: prometheus.service
    state: restarted
    daemon_reload: true
  register: __monitor_prometheus_restart
  when: not ansible_check_mode and __monitor_files is defined

- name: Restart Alertmanager
  ansible.builtin.systemd_service:
    name: prometheus-alertmanager.service
    state: restarted
    daemon_reload: true
  register: __monitor_alertmanager_restart
  when: not ansible_check_mode and __monitor_files is defined

# A program that has just started has no signal handler yet, and SIGHUP would kill it.
- name: Reload Prometheus
  ansible.builtin.systemd_service:
    name: prometheus.service
    state: reloaded
  when: not ansible_check_mode and __monitor_prometheus_restart | default({}) is not changed

- name: Reload Alertmanager
  ansible.builtin.systemd_service:
    name: prometheus-alertmanager.service
    state: reloaded
  when: not ansible_check_mode and __monitor_alertmanager_restart | default({}) is not changed
