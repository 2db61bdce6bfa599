---
- name: Check the members, the intervals and the connections
  ansible.builtin.assert:
    that:
      - postgres_members | selectattr('name', 'equalto', inventory_hostname) | map(attribute='address') | list
        == [node_address]
      - postgres_ttl_seconds >= [20, postgres_loop_wait_seconds + 2 * postgres_retry_timeout_seconds] | max
      - postgres_synchronous_node_count < postgres_members | length or postgres_members | length == 1
      - __postgres_wanted_connections | int <= postgres_max_connections
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}:
      {{ 'postgres_max_connections must be at least ' ~ __postgres_wanted_connections ~ ', not '
         ~ postgres_max_connections ~ ': the databases use ' ~ postgres_databases | map(attribute='connections') | sum
         ~ ' connections, and ' ~ postgres_reserved_connections
         ~ ' are reserved. Raise it, or use fewer workers, threads or hosts for the application.'
         if __postgres_wanted_connections | int > postgres_max_connections
         else 'postgres_ttl_seconds (' ~ postgres_ttl_seconds ~ ') must be at least 20 and at least
         postgres_loop_wait_seconds + 2 * postgres_retry_timeout_seconds ('
         ~ (postgres_loop_wait_seconds + 2 * postgres_retry_timeout_seconds) ~ '). Otherwise a primary could be replaced
         while it still tries to renew its lease.'
         if postgres_ttl_seconds < [20, postgres_loop_wait_seconds + 2 * postgres_retry_timeout_seconds] | max
         else 'postgres_synchronous_node_count (' ~ postgres_synchronous_node_count ~ ') must be less than the number
         of members (' ~ postgres_members | length ~ ').'
         if postgres_synchronous_node_count >= postgres_members | length
         else 'postgres_members has the addresses ' ~ postgres_members | map(attribute='address') | join(', ')
         ~ ', and node_address of this host is ' ~ node_address
         ~ '. Each host must be in the list with its own address. Check node_address in the inventory.' }}
  vars:
    __postgres_wanted_connections: >-
      {{ postgres_databases | map(attribute='connections') | sum + postgres_reserved_connections }}
