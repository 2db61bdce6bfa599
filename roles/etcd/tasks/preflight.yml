---
- name: Check the members, the intervals and the users
  ansible.builtin.assert:
    that:
      - etcd_members | length is odd
      - __etcd_own_entry == [node_address]
      - etcd_members | map(attribute='address') | unique | length == etcd_members | length
      - etcd_election_milliseconds >= 10 * etcd_heartbeat_milliseconds
      - etcd_users | rejectattr('prefix', 'match', '/.*/$') | length == 0
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: {{ 'etcd_members has ' ~ etcd_members | length ~ ' members (' ~ etcd_members |
      map(attribute='name') | join(', ') ~ '), and their number must be odd. Add a host to the databases group, or
      remove one.' if etcd_members | length is even else 'etcd_election_milliseconds (' ~ etcd_election_milliseconds ~
      ') must be at least ten times etcd_heartbeat_milliseconds (' ~ etcd_heartbeat_milliseconds ~ '). Otherwise one
      late heartbeat causes an election.'
         if etcd_election_milliseconds < 10 * etcd_heartbeat_milliseconds
         else 'every prefix in etcd_users must start and end with a slash. They are '
         ~ etcd_users | map(attribute='prefix') | join(', ') ~ '.'
         if etcd_users | rejectattr('prefix', 'match', '/.*/$') | length > 0
         else 'etcd_members has the addresses ' ~ etcd_members | map(attribute='address') | join(', ')
         ~ ', and node_address of this host is ' ~ node_address
         ~ '. Each host must be in the list with its own address. Check node_address in the inventory.' }}
  vars:
    __etcd_own_entry: >-
      {{ etcd_members | selectattr('name', 'equalto', inventory_hostname) | map(attribute='address') }}
