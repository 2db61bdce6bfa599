---
- name: Install the exporters
  bulkhead_packages:
    name: "{{ __exporters_names }}"
    policy_rc_d: 101
  register: __exporters_install
