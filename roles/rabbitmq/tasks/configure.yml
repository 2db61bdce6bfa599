---
# When a cluster grows from one broker to three, the first has a quorum on its own, and the others join it.
- name: Check whether the brokers with data have a quorum among themselves
  ansible.builtin.command:
    argv: ["{{ __rabbitmq_member_program }}", status]
  check_mode: false # read-only
  changed_when: false # it only reads the status
  failed_when: false # a stopped broker gives no status, and the next task then refuses
  when: __rabbitmq_has_data and __rabbitmq_with_data | length <= rabbitmq_members | length // 2
  register: __rabbitmq_minority

- name: Refuse to create a cluster if one exists, may exist or lost its data
  ansible.builtin.assert:
    that:
      - __rabbitmq_has_data or __rabbitmq_formed or __rabbitmq_looked_at | length == rabbitmq_members | length
      - not __rabbitmq_formed or __rabbitmq_with_data | length > rabbitmq_members | length // 2
        or __rabbitmq_looked_at | length < rabbitmq_members | length
        or __rabbitmq_seen.running | default([]) | length > __rabbitmq_seen.members | default([]) | length // 2
    quiet: true
    fail_msg: >-
      {{ inventory_hostname ~ ' has no RabbitMQ data, and these brokers are not in this run: '
         ~ rabbitmq_members | map(attribute='name') | difference(__rabbitmq_looked_at) | join(', ') ~ '. They may have a
         cluster already. Run this again without --limit, and with all brokers reachable.'
         if not (__rabbitmq_has_data or __rabbitmq_formed
         or __rabbitmq_looked_at | length == rabbitmq_members | length)
         else 'Most brokers of the RabbitMQ cluster have no data in ' ~ __rabbitmq_home ~ '/mnesia. Brokers with
         data: ' ~ __rabbitmq_with_data | join(', ') | default('none', true) ~ ' of '
         ~ rabbitmq_members | map(attribute='name') | join(', ') ~ '. If the others are new, check that `rabbitmqctl
         cluster_status` works on those with data, and run this again. Otherwise restore their data. Or, to start with
         an empty cluster, stop rabbitmq-server on every broker and remove ' ~ __rabbitmq_home ~ '/mnesia and '
         ~ __rabbitmq_formed_file ~ '.' }}
  vars:
    __rabbitmq_seen: >-
      {{ __rabbitmq_with_data | map('extract', hostvars, '__rabbitmq_minority') | map(attribute='stdout', default='')
         | select | first | default('{}') | from_json or {} }}

- name: Handle brokers with a different cookie
  ansible.builtin.include_tasks: other_cookie.yml
  when:
    - __rabbitmq_has_data
    - __rabbitmq_cookie.stat.checksum | default('') != rabbitmq_erlang_cookie | hash('sha256')

- name: Write the cookie, programs, units and settings
  bulkhead_files:
    files:
      - path: "{{ __rabbitmq_cookie_file }}"
        content: "{{ rabbitmq_erlang_cookie }}"
        secret: true
        owner: rabbitmq
        group: rabbitmq
        mode: "0400"
      - path:
          - /etc/systemd/system/rabbitmq-server.service.d
          - /etc/systemd/system/epmd.socket.d
          - /etc/rabbitmq/conf.d
        directory: true
        mode: "0755"

      # The programs that restart a broker, watch it, and check a configuration.
      - "{{ {'rabbitmq-member': 'Restart the watch'} | node_programs }}"
      - path: "{{ __rabbitmq_check_program }}"
        source: rabbitmq-check-configuration
        mode: "0755"
        notify: Restart the watch
      - path: /etc/systemd/system/rabbitmq-watch.service
        template: rabbitmq-watch.service.j2
        mode: "0644"
        notify: Restart the watch

      - path: "{{ __rabbitmq_tools }}"
        template: rabbitmq-tool.j2
        mode: "0755"

      - path: /etc/systemd/system/rabbitmq-server.service.d/bulkhead.conf
        template: rabbitmq-server.service.j2
        mode: "0644"
        notify: Restart brokers
      - path: /etc/systemd/system/epmd.socket.d/bulkhead.conf
        template: epmd.socket.j2
        mode: "0644"
        notify: Restart brokers
      - path: /etc/rabbitmq/rabbitmq-env.conf
        template: rabbitmq-env.conf.j2
        group: rabbitmq
        mode: "0640"
        notify: Restart brokers
      - path: /etc/rabbitmq/inter_node_tls.config
        template: inter_node_tls.config.j2
        group: rabbitmq
        mode: "0640"
        notify: Restart brokers
      - path: /etc/rabbitmq/enabled_plugins
        content: "[rabbitmq_management,rabbitmq_prometheus].\n"
        group: rabbitmq
        mode: "0640"
        notify: Restart brokers
      # A new cluster starts without users.
      - path: /etc/rabbitmq/founding.json
        content: "{\"users\": []}\n"
        group: rabbitmq
        mode: "0640"
        notify: Restart brokers
      - path: /etc/rabbitmq/conf.d/members.conf
        template: members.conf.j2
        group: rabbitmq
        mode: "0640"
      - path: /etc/rabbitmq/rabbitmq.conf
        template: rabbitmq.conf.j2
        group: rabbitmq
        mode: "0640"
        validate: "{{ __rabbitmq_check_program }} {{ __rabbitmq_release }} %s"
        notify: Restart brokers
  register: __rabbitmq_files
