---
# Included for one host at a time (handlers/main.yml, upgrade.yml).
- name: Check the health of the other members
  ansible.builtin.uri:
    url: https://{{ item.address }}:2379/health
    ca_path: "{{ pki_directory }}/ca.crt"
    return_content: true
    timeout: 5
  loop: "{{ __etcd_others }}"
  loop_control:
    label: "{{ item.name }}"
  failed_when: false # the next task counts the healthy members
  register: __etcd_other_health

- name: Refuse a restart that would stop the cluster
  ansible.builtin.assert:
    that: __etcd_healthy | length >= __etcd_quorum | int or etcd_members | length == 1
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: etcd needs a restart for its new settings, but {{ __etcd_quorum }} other members must be
      healthy for that. Healthy now: {{ __etcd_healthy | join(', ') | default('none', true) }}. Repair the others
      (systemctl status etcd), then converge again.
  vars:
    __etcd_healthy: >-
      {{ __etcd_other_health.results | selectattr('content', 'defined')
         | selectattr('content', 'search', '"health":"true"') | map(attribute='item.name') }}
  any_errors_fatal: true

# systemd waits until the member has rejoined and serves requests.
- name: Restart the member
  ansible.builtin.systemd_service:
    name: etcd.service
    state: restarted
    daemon_reload: true
  any_errors_fatal: true
