---
# The order of the restarts depends on the reason, which a member publishes only in its next HA loop.
- name: Wait until this member publishes why it needs a restart
  bulkhead_wait:
    uri:
      url: "{{ __postgres_rest_url }}/cluster"
      ca_path: "{{ pki_directory }}/ca.crt"
    until: >-
      result.json.members | default([]) | selectattr('name', 'equalto', inventory_hostname)
      | selectattr('pending_restart', 'defined') | length == 1
    seconds: "{{ __postgres_ha_loop_deadline_seconds }}"

- name: Restart the members
  ansible.builtin.include_tasks: restart.yml
