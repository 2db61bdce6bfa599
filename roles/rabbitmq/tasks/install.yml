---
# The package provides Erlang, the user and the unit. policy_rc_d keeps it from starting a broker with the user guest
# and ports without TLS.
- name: Install RabbitMQ
  bulkhead_packages:
    # python3-amqp is the client of `bulkhead dead-letters`.
    name: "{{ ['rabbitmq-server', 'python3-amqp'] + (['zstd'] if __rabbitmq_is_conda else []) }}"
    policy_rc_d: 101

- name: Install the chosen release
  ansible.builtin.import_tasks: release.yml

- name: Let RabbitMQ read the host's key
  ansible.builtin.user:
    name: rabbitmq
    groups: "{{ pki_group }}"
    append: true
    create_home: false
    system: true
  notify: Restart brokers

# Only the first address counts, because the broker and its tools use that one.
- name: Resolve the brokers' names
  ansible.builtin.command:
    argv: "{{ ['getent', 'ahostsv4'] + rabbitmq_members | map(attribute='name') }}"
  check_mode: false # read-only
  changed_when: false
  failed_when: false # the next task reports missing names
  register: __rabbitmq_resolved

- name: Check that the names resolve to the brokers' addresses
  ansible.builtin.assert:
    that: __rabbitmq_elsewhere | length == 0
    quiet: true
    fail_msg: >-
      On {{ inventory_hostname }}, these names of brokers do not resolve to their addresses in the inventory:
      {{ __rabbitmq_elsewhere | map(attribute='name') | join(', ') }} (should be
      {{ __rabbitmq_elsewhere | map(attribute='address') | join(', ') }}). Run playbooks/base.yml, which writes
      /etc/hosts, and remove other lines with these names from that file. Debian's installer adds one with 127.0.1.1.
  vars:
    __rabbitmq_first: "{{ __rabbitmq_resolved.stdout_lines | select('search', ' STREAM .') | map('split') }}"
    __rabbitmq_leads_to: "{{ dict(__rabbitmq_first | map('last') | zip(__rabbitmq_first | map('first'))) }}"
    __rabbitmq_elsewhere: >-
      {{ rabbitmq_members | reject('in', __rabbitmq_leads_to | dict2items(key_name='name', value_name='address')) }}
  when: not ansible_check_mode # in a dry run, role base has not written the names yet

- name: Check for data on the broker's disk
  ansible.builtin.find:
    paths: "{{ __rabbitmq_home }}"
    patterns: [formed, "{{ __rabbitmq_node }}"]
    file_type: any
    recurse: true
    depth: 2
  register: __rabbitmq_disk
