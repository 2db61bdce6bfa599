---
# After `bulkhead db.promote`, the cluster has a single member, and the others join it.
- name: Check whether the members with data have a quorum among themselves
  ansible.builtin.uri:
    url: "{{ __etcd_client_url }}/health"
    ca_path: "{{ pki_directory }}/ca.crt"
    timeout: 5
  check_mode: false # read-only
  failed_when: false # the next task uses the result
  when: __etcd_has_data and __etcd_with_data | length < __etcd_quorum | int
  register: __etcd_minority

- name: Refuse to create a cluster if one exists, may exist or lost its data
  ansible.builtin.assert:
    that:
      - __etcd_has_data or __etcd_formed or __etcd_looked_at | length == etcd_members | length
      - not __etcd_formed or __etcd_with_data | length >= __etcd_quorum | int
        or __etcd_looked_at | length < etcd_members | length
        or 200 in __etcd_with_data | map('extract', hostvars, '__etcd_minority') | map(attribute='status', default=0)
    quiet: true
    fail_msg: >-
      {{ inventory_hostname ~ ' has no etcd data, and these members are not in this run: '
         ~ etcd_members | map(attribute='name') | difference(__etcd_looked_at) | join(', ') ~ '. They may have a cluster
         already. Run this again without --limit, and with all members reachable.'
         if not (__etcd_has_data or __etcd_formed or __etcd_looked_at | length == etcd_members | length)
         else 'The etcd cluster has lost its quorum of data in ' ~ __etcd_data_directory ~ '. Members with data: '
         ~ __etcd_with_data | join(', ') | default('none', true) ~ ' of '
         ~ etcd_members | map(attribute='name') | join(', ') ~ '. Continue from a member with data:
         `bulkhead db.promote HOST`, or from the backups: `bulkhead recover`. Or, to start with an empty cluster,
         stop etcd on every member and remove ' ~ __etcd_data_directory ~ ' and ' ~ __etcd_formed_file ~ '.' }}

- name: Refuse an upgrade that needs other hosts
  ansible.builtin.assert:
    that: __etcd_blockers is subset(ansible_play_hosts)
    quiet: true
    fail_msg: >-
      Before etcd is upgraded on {{ inventory_hostname }}, Patroni must be upgraded on
      {{ __etcd_blockers | join(', ') }}. Run `bulkhead converge`, without --limit.
  when: __etcd_waits
  any_errors_fatal: true

- name: Write the unit and the settings
  bulkhead_files:
    files:
      - path: /etc/systemd/system/etcd.service.d
        directory: true
        mode: "0755"
      - path: "{{ __etcd_unit_file }}"
        template: etcd.service.j2
        mode: "0644"
        keep: "{{ __etcd_waits }}" # for upgrade.yml
        notify: Restart etcd
      - path: /etc/default/etcd
        template: etcd.env.j2
        mode: "0644"
        notify: Restart etcd
      # etcd reads this only while it has no data, so it is written once.
      - path: /etc/default/etcd-founding
        template: founding.env.j2
        vars:
          __etcd_initial_state: new
          __etcd_initial_members: "{{ etcd_members }}"
        mode: "0644"
        when: "{{ not __etcd_has_data and not __etcd_formed }}"
  register: __etcd_files
