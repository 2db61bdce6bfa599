---
# They read web.yml at every new connection, but a former monitor would keep its open one.
- name: Restart the exporters
  ansible.builtin.systemd_service:
    name: "{{ item }}.service"
    state: restarted
    daemon_reload: "{{ __exporters_index == 0 }}"
  loop: "{{ __exporters_names | select('in', __exporters_files.changed_paths | join(' ')) }}"
  loop_control:
    index_var: __exporters_index
  when: not ansible_check_mode and __exporters_install is defined and __exporters_install is not failed

- name: Restart bulkhead-metrics
  ansible.builtin.systemd_service:
    name: bulkhead-metrics{{ exporters_suffix }}.service
    state: restarted
    daemon_reload: true
  when: not ansible_check_mode
