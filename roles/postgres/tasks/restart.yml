---
# Restarts one member at a time: first the standbys, then the primary, which switches over before its restart. If a
# setting was lowered, the primary restarts first, without a switchover. Every host runs through the whole list and acts
# only on its own turn, which keeps the order.
- name: Find the primary
  ansible.builtin.uri:
    url: "{{ __postgres_rest_url }}/cluster"
    ca_path: "{{ pki_directory }}/ca.crt"
  register: __postgres_before

- name: Change passwords before the first restart
  ansible.builtin.include_tasks: passwords.yml
  vars:
    __postgres_members_now: "{{ __postgres_before.json.members }}"

- name: Restart the members one at a time
  ansible.builtin.include_tasks: restart_member.yml
  loop: >-
    {{ __postgres_leader_first | ternary(__postgres_led + __postgres_follow, __postgres_follow + __postgres_led) }}
  loop_control:
    loop_var: __postgres_restarting
  vars:
    __postgres_leader_first: "{{ __postgres_before.json.members | restart_leader_first }}"
    __postgres_led: >-
      {{ __postgres_before.json.members | selectattr('role', 'equalto', 'leader') | map(attribute='name') }}
    __postgres_follow: >-
      {{ __postgres_before.json.members | rejectattr('role', 'equalto', 'leader') | map(attribute='name') | sort }}
