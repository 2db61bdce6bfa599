---
# `converge monitors` does not run role etcd. A dry run of that role shows this change.
- name: Create the etcd user that reads the operation lock
  ansible.builtin.include_role:
    name: etcd
    tasks_from: access.yml
  when: exporters_collectors.operations | default(none) is not none and not ansible_check_mode

- name: Write bulkhead-metrics and its settings
  bulkhead_files:
    files:
      - "{{ {'metrics': 'Restart bulkhead-metrics'} | node_programs(exporters_suffix) }}"
      - path: "{{ __exporters_directory }}/collectors{{ exporters_suffix }}.json"
        content: "{{ exporters_collectors | to_nice_json }}\n"
        mode: "0600"
        secret: true
        notify: Restart bulkhead-metrics
      - path: /etc/systemd/system/bulkhead-metrics{{ exporters_suffix }}.service
        template: bulkhead-metrics.service.j2
        mode: "0644"
        notify: Restart bulkhead-metrics
  register: __exporters_metrics_files

- name: Start bulkhead-metrics
  bulkhead_service:
    name: bulkhead-metrics{{ exporters_suffix }}.service
    state: started
    enabled: true
  when: not (ansible_check_mode and __exporters_metrics_files is changed)
