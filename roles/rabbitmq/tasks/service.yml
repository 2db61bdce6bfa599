---
# The task returns when the broker accepts clients. All start at the same time, because new brokers must find each
# other, and after a power loss each waits for the others.
- name: Start RabbitMQ
  bulkhead_service:
    name: rabbitmq-server.service
    enabled: true
    state: started
    daemon_reload: "{{ __rabbitmq_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not __rabbitmq_bare and not __rabbitmq_joins
  register: __rabbitmq_start

- name: Join the cluster, one host at a time
  ansible.builtin.include_tasks: join.yml
  loop: "{{ rabbitmq_members | map(attribute='name') }}"
  loop_control:
    loop_var: __rabbitmq_joining
  when: inventory_hostname == __rabbitmq_joining and not ansible_check_mode and __rabbitmq_joins

- name: Wait until all brokers of this run are in the cluster
  bulkhead_wait:
    command:
      argv: ["{{ __rabbitmq_member_program }}", status]
    until: >-
      (result.stdout | from_json).running | default([])
      is superset(__rabbitmq_looked_at | map('regex_replace', '^', 'rabbit@'))
    seconds: "{{ rabbitmq_wait_seconds }}"
    delay: 3
  check_mode: false # read-only
  run_once: true
  when: not __rabbitmq_bare and not (ansible_check_mode and __rabbitmq_joins)
  register: __rabbitmq_cluster
  tags: covered

- name: Let later converges check the cluster's members and feature flags
  bulkhead_check:
    output_of: "{{ __rabbitmq_member_program }} status"
  run_once: true

# Before 4.2, RabbitMQ creates clusters with Mnesia. The feature flag needs all brokers, so a run with only some of them
# leaves it to a later one.
- name: Replace Mnesia with Khepri, which needs only a majority
  ansible.builtin.command:
    argv: [rabbitmqctl, --silent, enable_feature_flag, --opt-in, khepri_db]
  changed_when: true
  run_once: true
  when:
    - not __rabbitmq_bare and __rabbitmq_cluster is not skipped
    - __rabbitmq_now.metadata == 'mnesia'
    - __rabbitmq_now.running | length == __rabbitmq_now.members | length
  vars:
    __rabbitmq_now: "{{ __rabbitmq_cluster.stdout | from_json }}"

# The next version requires them. This also completes an upgrade by `bulkhead patch`.
- name: Enable the feature flags that all brokers support
  ansible.builtin.command:
    argv: ["{{ __rabbitmq_member_program }}", enable-flags]
  changed_when: true
  run_once: true
  when:
    - not __rabbitmq_bare and __rabbitmq_cluster is not skipped
    - (__rabbitmq_cluster.stdout | from_json).pending_flags | default([]) | length > 0

# The changed unit has already notified the restart handler, unless an earlier run was interrupted.
- name: Upgrade a broker that runs a different version
  ansible.builtin.debug:
    msg: "{{ __rabbitmq_running }} -> {{ __rabbitmq_version }}"
  changed_when: true
  notify: [Restart brokers, Enable new feature flags]
  when:
    - not __rabbitmq_bare and __rabbitmq_cluster is not skipped
    - __rabbitmq_running != __rabbitmq_version
  vars:
    __rabbitmq_running: >-
      {{ (__rabbitmq_cluster.stdout | from_json).versions[__rabbitmq_node] | default('unknown') }}

- name: Record that the cluster exists
  bulkhead_files:
    files:
      - path: "{{ __rabbitmq_formed_file }}"
        content: |
          cluster: {{ rabbitmq_cluster_name }}
          The cluster exists. A broker without data joins it and does not create another one.
        owner: rabbitmq
        group: rabbitmq
        mode: "0600"
  when: not __rabbitmq_bare

- name: Check for members that are not in the inventory
  ansible.builtin.assert:
    that: __rabbitmq_strangers | length == 0
    quiet: true
    fail_msg: >-
      The cluster has members that are not in the inventory: {{ __rabbitmq_strangers | join(', ') }}. They were not
      removed, because that deletes their replicas of queues. To remove them, shut them down and run
      `bulkhead host.remove {{ __rabbitmq_strangers | map('replace', 'rabbit@', '') | join(',') }}`.
  vars:
    __rabbitmq_strangers: "{{ (__rabbitmq_cluster.stdout | from_json).members | difference(__rabbitmq_nodes) }}"
  run_once: true
  when: not __rabbitmq_bare and __rabbitmq_cluster is not skipped

- name: Start rabbitmq-watch, which keeps clients off brokers without a majority
  bulkhead_service:
    name: rabbitmq-watch.service
    enabled: true
    state: started
  when: not __rabbitmq_bare
