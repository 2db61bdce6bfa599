---
# These skip hosts without data: after a failed run, they must not start a broker without settings.

# RabbitMQ rereads the files at the next connection. Existing connections stay open.
- name: Read the node's certificate again
  ansible.builtin.command:
    argv: [rabbitmqctl, --silent, eval, "ssl:clear_pem_cache()."]
  changed_when: true
  listen: node certificate changed
  when: not ansible_check_mode and __rabbitmq_disk is defined and __rabbitmq_has_data
        and __rabbitmq_start | default({}) is not changed

- name: Restart brokers
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ __rabbitmq_restart_order }}"
  loop_control:
    loop_var: __rabbitmq_restarting
  when: inventory_hostname == __rabbitmq_restarting and not ansible_check_mode
        and __rabbitmq_disk is defined and __rabbitmq_has_data and __rabbitmq_start | default({}) is not changed

# Does nothing until every broker runs the new version.
- name: Enable new feature flags
  ansible.builtin.command:
    argv: ["{{ __rabbitmq_member_program }}", enable-flags]
  register: __rabbitmq_flags
  changed_when: __rabbitmq_flags.stdout | length > 0
  throttle: 1
  when: not ansible_check_mode

- name: Restart the watch
  ansible.builtin.systemd_service:
    name: rabbitmq-watch.service
    state: restarted
    daemon_reload: true
  when: not ansible_check_mode and __rabbitmq_disk is defined and __rabbitmq_has_data
