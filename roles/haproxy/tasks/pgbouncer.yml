---
# Runs before the application's settings refer to PgBouncer's ports (playbooks/databases.yml). The full role runs only
# after the application servers, because it routes to their new pools.
- name: Read the configuration
  ansible.builtin.slurp:
    path: "{{ haproxy_directory }}/haproxy.cfg"
  register: __haproxy_live
  failed_when: false # a new load balancer has none

- name: Add the PgBouncer front ends
  bulkhead_files:
    files:
      - path: "{{ haproxy_directory }}/haproxy.cfg"
        content: "{{ __haproxy_live.content | b64decode }}\n{{ __haproxy_pooled }}"
        mode: "0644"
        validate: haproxy -c -f %s -f {{ haproxy_directory }}/users.cfg
  vars:
    __haproxy_front_ends: "{{ haproxy_postgres_roles | haproxy_postgres_front_ends(haproxy_pgbouncer_port) }}"
    __haproxy_pooled: >-
      {{ lookup('ansible.builtin.template', haproxy_template | dirname ~ '/postgres.cfg.j2', template_vars={
           'haproxy_postgres_roles': __haproxy_front_ends | selectattr('server_port', 'defined'),
           'haproxy_pgbouncer_port': 0, '__haproxy_can_hold': false}) }}
  when:
    - __haproxy_live.content is defined
    # A new host may have Debian's configuration, from playbooks/packages.yml.
    - "'frontend public' in __haproxy_live.content | b64decode"
    - "'frontend postgres_primary_pooled' not in __haproxy_live.content | b64decode"
  register: __haproxy_pooled_ports

- name: Reload HAProxy
  ansible.builtin.systemd_service:
    name: haproxy.service
    state: reloaded
  when: __haproxy_pooled_ports is changed # noqa: no-handler - the role's handlers need its other tasks
