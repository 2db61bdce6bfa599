---
# Reloading the rules preserves hand-overs in progress.
- name: Reload the hand-over rules
  ansible.builtin.systemd_service:
    name: bulkhead-hand-over.service
    state: restarted
    daemon_reload: true
  when: not __keepalived_unwritten and not (__keepalived_rules is defined and __keepalived_rules is changed)

# The restart is shorter than the lifetime of the addresses, so they stay.
- name: Restart the guard
  ansible.builtin.systemd_service:
    name: bulkhead-address-guard.service
    state: restarted
    daemon_reload: true
  when: not __keepalived_unwritten and not (__keepalived_guarding is defined and __keepalived_guarding is changed)

- name: Restart the timer of the invariants
  ansible.builtin.systemd_service:
    name: bulkhead-lb-invariants.timer
    state: restarted
    daemon_reload: true
  when: not __keepalived_unwritten and not (__keepalived_timed is defined and __keepalived_timed is changed)

- name: Restart the witness
  ansible.builtin.systemd_service:
    name: bulkhead-address-witness.service
    state: restarted
    daemon_reload: true
  when: >-
    not __keepalived_witness_unwritten
    and not (__keepalived_witnessing is defined and __keepalived_witnessing is changed)

- name: Restart the cloud addresses
  ansible.builtin.systemd_service:
    name: bulkhead-cloud-addresses.service
    state: restarted
    daemon_reload: true
  when: >-
    not __keepalived_cloud_unwritten
    and not (__keepalived_clouded is defined and __keepalived_clouded is changed)

# One load balancer at a time. The next one waits until this one can take addresses again.
- name: Restart keepalived
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ ansible_play_hosts }}"
  loop_control:
    loop_var: __keepalived_restarting
  when: inventory_hostname == __keepalived_restarting and not __keepalived_bare and not __keepalived_started

# Owners keep their addresses through a reload.
- name: Reload keepalived
  ansible.builtin.systemd_service:
    name: keepalived.service
    state: reloaded
  when: not __keepalived_bare and not __keepalived_started and __keepalived_restart is not defined
  notify: Set the priority of the VRRP process

# keepalived runs this program only when an instance changes its state.
- name: Set the priority of the VRRP process
  ansible.builtin.command:
    argv: ["{{ __keepalived_programs }}/vrrp-priority", "{{ keepalived_realtime_priority }}"]
  changed_when: true
