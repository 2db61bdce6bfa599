---
# The order of the keys differs from one export to the next.
- name: Let later converges check the definitions
  bulkhead_check:
    output_of: rabbitmqctl --silent export_definitions - --format json | python3 -I -m json.tool --sort-keys
  run_once: true

# One broker is enough. Without no_log, because the module hides passwords and its errors must be readable.
- name: Configure virtual hosts, users, permissions and dead letters
  rabbitmq_access:
    virtual_hosts: "{{ rabbitmq_virtual_hosts }}"
    users: "{{ rabbitmq_users }}"
  run_once: true
  when: not __rabbitmq_bare and not (ansible_check_mode and __rabbitmq_joins)
  tags: covered
