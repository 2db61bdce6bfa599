---
- name: Apply changes
  ansible.builtin.meta: flush_handlers

- name: Start the exporters
  bulkhead_service:
    name: "{{ item }}.service"
    enabled: true
    state: started
  loop: "{{ __exporters_names }}"
  when: not __exporters_bare
