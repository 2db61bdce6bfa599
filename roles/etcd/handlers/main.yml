---
# No handler for `node certificate changed`: etcd reads its certificate at every new connection.
- name: Restart etcd
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ etcd_members | map(attribute='name') }}"
  loop_control:
    loop_var: __etcd_restarting
  when: inventory_hostname == __etcd_restarting and not ansible_check_mode and __etcd_start | default({}) is not changed
        and not __etcd_joins

- name: Restart etcd-leader
  ansible.builtin.systemd_service:
    name: etcd-leader.service
    state: restarted
    daemon_reload: true
  when: not ansible_check_mode and __etcd_leader_start | default({}) is not changed
