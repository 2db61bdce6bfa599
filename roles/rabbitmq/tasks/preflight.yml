---
- name: Check the brokers, the cookie and the memory
  ansible.builtin.assert:
    that:
      - rabbitmq_members | length is odd
      - __rabbitmq_own_entry == [node_address]
      - rabbitmq_members | map(attribute='address') | unique | length == rabbitmq_members | length
      - __rabbitmq_names | map('lower') | unique | length == __rabbitmq_names | length
      - __rabbitmq_bad_names | length == 0
      - __rabbitmq_names | select('search', '[.]') | length in [0, __rabbitmq_names | length]
      - rabbitmq_erlang_cookie is match('^[A-Za-z0-9]{32,255}$')
      - rabbitmq_memory_watermark_megabytes >= 256
      - rabbitmq_memory_watermark_megabytes <= 0.7 * __rabbitmq_host_memory
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: {{ 'there are ' ~ rabbitmq_members | length ~ ' brokers (' ~ __rabbitmq_names | join(',
      ') ~ '), and their number must be odd. Add a host to the brokers group, or remove one.' if rabbitmq_members |
      length is even else 'these are not valid host names: ' ~ __rabbitmq_bad_names | join(', ') ~ '. Rename the hosts
      in the inventory, with letters, digits and hyphens.' if __rabbitmq_bad_names | length > 0 else 'some broker names
      have a dot and some do not: ' ~ __rabbitmq_names | join(', ') ~ '. Use one kind of name:
         Erlang does not connect the two kinds.'
         if __rabbitmq_names | select('search', '[.]') | length not in [0, __rabbitmq_names | length]
         else 'rabbitmq_erlang_cookie must be 32 to 255 letters and digits. Generate one with
         `bulkhead secrets`.'
         if rabbitmq_erlang_cookie is not match('^[A-Za-z0-9]{32,255}$')
         else 'rabbitmq_memory_watermark_megabytes must be from 256 to 70% of the host\'s ' ~ __rabbitmq_host_memory
         ~ ' MB, not ' ~ rabbitmq_memory_watermark_megabytes ~ '. Change it, or add memory to the host.'
         if rabbitmq_memory_watermark_megabytes < 256
         or rabbitmq_memory_watermark_megabytes > 0.7 * __rabbitmq_host_memory
         else 'rabbitmq_members has ' ~ rabbitmq_members | map('dict2items') | map('map', attribute='value')
         | map('join', ' ') | join(', ') ~ ', and node_address of this host is ' ~ node_address
         ~ '. Each host must be in the list with its own name and address. Check node_address in the inventory.' }}
  vars:
    __rabbitmq_host_memory: "{{ [rabbitmq_memory_megabytes, node_memory_megabytes | default(0)] | max }}"
    __rabbitmq_names: "{{ rabbitmq_members | map(attribute='name') }}"
    __rabbitmq_bad_names: "{{ __rabbitmq_names | reject('match', '^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$') }}"
    __rabbitmq_own_entry: >-
      {{ rabbitmq_members | selectattr('name', 'equalto', inventory_hostname) | map(attribute='address') }}

- name: Read the current cookie
  ansible.builtin.stat:
    path: "{{ __rabbitmq_cookie_file }}"
    checksum_algorithm: sha256
  no_log: true
  register: __rabbitmq_cookie
  tags: covered

- name: Read which cluster the host belonged to
  ansible.builtin.command:
    argv: [awk, '$1 == "cluster:" {print $2}', "{{ __rabbitmq_formed_file }}"]
  check_mode: false # read-only
  changed_when: false
  register: __rabbitmq_was
  failed_when: __rabbitmq_was.rc not in [0, 2] # 2: no such file

- name: Read the version of the package and the feature flags of the data
  ansible.builtin.shell:
    cmd: >-
      dpkg-query --show --showformat='package ${Version}\n' rabbitmq-server;
      cat {{ (__rabbitmq_data_directory ~ '-feature_flags') | quote }}
  check_mode: false # read-only
  changed_when: false # read-only
  failed_when: false # a new host has neither
  register: __rabbitmq_installed

- name: Refuse hosts of another cluster, cookies readable by others, and versions that cannot start
  ansible.builtin.assert:
    that: __rabbitmq_refusals | length == 0
    quiet: true
    fail_msg: "{{ __rabbitmq_refusals | join(' ') }}"
  vars:
    __rabbitmq_refusals: >-
      {{ __rabbitmq_cookie.stat
         | rabbitmq_refusals(__rabbitmq_was.stdout, rabbitmq_cluster_name, inventory_hostname)
         + __rabbitmq_installed.stdout
         | rabbitmq_version_refusals(__rabbitmq_version, __rabbitmq_archive.sha256, inventory_hostname) }}
  any_errors_fatal: true # do not change the other brokers either

- name: Refuse an upgrade that is not confirmed, or that lacks a broker
  ansible.builtin.assert:
    that:
      - __rabbitmq_absent | length == 0
      - "'rabbitmq' in converge_accepted | default([])"
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }} needs an upgrade to RabbitMQ {{ __rabbitmq_version }}, which cannot be undone.
      {{ 'It needs all brokers, and these are not in this run: ' ~ __rabbitmq_absent | join(', ')
         ~ '. Run `bulkhead converge`, without --limit and with all brokers reachable.' if __rabbitmq_absent
         else 'Run `bulkhead converge`, which asks first, or `bulkhead converge --accept rabbitmq`.' }}
  vars:
    __rabbitmq_absent: "{{ rabbitmq_members | map(attribute='name') | reject('in', ansible_play_hosts) }}"
  when: not ansible_check_mode and __rabbitmq_installed.stdout | rabbitmq_needs_upgrade(__rabbitmq_version)
  any_errors_fatal: true
