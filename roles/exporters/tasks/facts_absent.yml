---
- name: Check whether bulkhead-metrics is installed
  ansible.builtin.stat:
    path: /etc/systemd/system/bulkhead-metrics{{ exporters_suffix }}.service
  register: __exporters_metrics_unit

# It deletes its text file when it stops.
- name: Stop bulkhead-metrics
  ansible.builtin.systemd_service:
    name: bulkhead-metrics{{ exporters_suffix }}.service
    state: stopped
    enabled: false
  when: __exporters_metrics_unit.stat.exists

- name: Remove the unit and launcher of bulkhead-metrics
  bulkhead_files:
    files:
      - path:
          - /etc/systemd/system/bulkhead-metrics{{ exporters_suffix }}.service
          - /usr/local/lib/bulkhead/metrics{{ exporters_suffix }}
        absent: true
