---
# The filter keepalived_instances checks networks and owners.
- name: Check the intervals
  ansible.builtin.assert:
    that:
      - 0.05 <= keepalived_advertisement_seconds <= 1
      - keepalived_check_seconds >= 0.1
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}:
      {{ 'keepalived_advertisement_seconds must be from 0.05 to 1, not ' ~ keepalived_advertisement_seconds ~ '.'
         if not 0.05 <= keepalived_advertisement_seconds <= 1
         else 'keepalived_check_seconds must be at least 0.1, not ' ~ keepalived_check_seconds ~ '.' }}

# Each check tells the guard that keepalived is running. After 0.9 s without one, the guard lets the VIPs expire.
- name: Check that the checks are frequent enough for the guard
  ansible.builtin.assert:
    that: keepalived_check_seconds + keepalived_check_timeout_seconds <= 0.8
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: the sum of keepalived_check_seconds ({{ keepalived_check_seconds }}) and
      keepalived_check_timeout_seconds ({{ keepalived_check_timeout_seconds }}) must be at most 0.8. Otherwise a slow
      check moves the addresses.

# Without the VIPs, which move, and without the lifetimes, which count down.
- name: Let later converges check the host's own addresses
  bulkhead_check:
    output_of: >-
      ip -4 -oneline address show | awk '{ print $2, $4 }' | grep --invert-match --fixed-strings
      {% for address in keepalived_instances | map(attribute='address') | map('split', '/') | map('first') %}
      -e {{ (' ' ~ address ~ '/') | quote }}
      {% endfor %}

- name: List the host's addresses
  ansible.builtin.command:
    argv: [ip, "-4", -oneline, address, show]
  register: __keepalived_addresses
  tags: covered
  changed_when: false
  check_mode: false

- name: Check that each interface has its own address
  vars:
    __keepalived_bare_interfaces: >-
      {{ keepalived_instances | keepalived_bare_interfaces(__keepalived_addresses.stdout_lines) }}
  ansible.builtin.assert:
    that: __keepalived_bare_interfaces | length == 0
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: {{ __keepalived_bare_interfaces | join(', ') }} has only virtual IPs. When the
      last one moves away, the kernel removes the interface's routes. Give the interface an address of its own.
