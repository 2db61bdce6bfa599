---
# systemd skips this service if the host cannot set its clock (ConditionCapability=CAP_SYS_TIME), so it is enabled
# everywhere. In a dry run, a new host does not have the unit yet.
- name: Synchronise the clock
  ansible.builtin.systemd_service:
    name: systemd-timesyncd.service
    enabled: true
    state: "{{ 'started' if __base_may_set_clock else omit }}"
  when: >-
    not __base_has_other_time_daemon and not __base_clock_is_set_up
    and not (ansible_check_mode and __base_install is changed)
