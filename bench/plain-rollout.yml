---
# The baseline for `fab deploy` in bench/deploy: a rolling restart as an ordinary play. The benchmark first stages the
# release with Bulkhead's own transfer. The switch is: drain, stop, link, start, wait for the port, enable.
#
# bench/compare sets `peers`. The play then switches stock Gunicorn behind nginx and Traefik, with their own drain.
- name: Migrate once
  hosts: app_servers:workers
  gather_facts: false
  tasks:
    - name: Migrate
      ansible.builtin.command:
        argv: [/usr/local/lib/bulkhead/release, migrate, "{{ rollout_release }}"]
      run_once: true
      changed_when: true # the program does not report changes, and nothing here depends on them

- name: Switch the workers
  hosts: workers
  gather_facts: false
  serial: 1
  vars:
    rollout_units: >-
      {{ (application.queues | map('regex_replace', '^', application.name ~ '-queue-') | list)
         + [application.name ~ '-beat'] }}
  tasks: &switch
    - name: Find the running release
      ansible.builtin.stat:
        path: "/srv/{{ application.name }}/{{ peers.link | default('current') }}"
        get_checksum: false
      register: rollout_current

    - name: Stop the old release
      ansible.builtin.systemd_service:
        name: "{{ item }}@{{ rollout_current.stat.lnk_target | basename }}.service"
        state: stopped
        enabled: false
      loop: "{{ rollout_units }}"

    - name: Point current to the new release
      ansible.builtin.file:
        src: "releases/{{ rollout_release }}"
        path: "/srv/{{ application.name }}/{{ peers.link | default('current') }}"
        state: link
        follow: false
        owner: root
        group: root

    - name: Start the new release
      ansible.builtin.systemd_service:
        name: "{{ item }}@{{ rollout_release }}.service"
        state: started
        enabled: true
      loop: "{{ rollout_units }}"

- name: Switch the application servers
  hosts: app_servers
  gather_facts: false
  serial: 1
  vars:
    rollout_units: >-
      {{ peers.units | default(application.pools | map('regex_replace', '^', application.name ~ '-') | list) }}
  pre_tasks:
    - name: Drain on the peers
      ansible.builtin.include_tasks: peers/route.yml
      vars:
        drained: "{{ inventory_hostname }}"
      when: peers is defined

    - name: Drain on every load balancer
      community.general.haproxy:
        state: disabled
        backend: "pool_{{ item.1 }}"
        host: "{{ inventory_hostname }}"
        socket: /run/haproxy/admin.sock
        drain: true
        wait: true
        wait_interval: 1
        wait_retries: 90
        fail_on_not_found: true
      delegate_to: "{{ item.0 }}"
      loop: "{{ groups[load_balancers_group] | product(application.pools) }}"
      when: peers is undefined
  tasks: *switch
  post_tasks:
    - name: Wait for the ports
      ansible.builtin.wait_for:
        host: "{{ node_address }}"
        port: "{{ item.value.port }}"
        timeout: 60
      loop: "{{ application.pools | dict2items }}"
      loop_control:
        label: "{{ item.key }}"
      when: peers is undefined

    - name: Enable on every load balancer
      community.general.haproxy:
        state: enabled
        backend: "pool_{{ item.1 }}"
        host: "{{ inventory_hostname }}"
        socket: /run/haproxy/admin.sock
        wait: true
        wait_interval: 1
        wait_retries: 90
        fail_on_not_found: true
      delegate_to: "{{ item.0 }}"
      loop: "{{ groups[load_balancers_group] | product(application.pools) }}"
      when: peers is undefined

    # HAProxy's step above waits for its health check too.
    - name: Wait until the peers' servers are ready
      ansible.builtin.uri:
        url: "http://{{ peers.servers[inventory_hostname] }}:{{ item.port }}{{ peers.ready }}"
        use_proxy: false
      register: rollout_ready
      until: rollout_ready.status == 200
      retries: 60
      delay: 1
      loop: "{{ peers.pools | default([]) }}"

    - name: Enable on the peers
      ansible.builtin.include_tasks: peers/route.yml
      vars:
        drained: ""
      when: peers is defined
