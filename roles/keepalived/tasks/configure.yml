---
# Load balancers converge one at a time, so a new one must use the current router ids. With a different id for a VIP, it
# would claim the VIP while the owner still holds it.
- name: Read the router ids that the load balancers use
  ansible.builtin.command:
    argv:
      - awk
      - /virtual_router_id/ { number = $2 } / dev / && number { print $1, number; number = "" }
      - /etc/keepalived/keepalived.conf
  delegate_to: "{{ item }}"
  loop: "{{ ([inventory_hostname] + keepalived_peers | map(attribute='name')) | sort }}"
  register: __keepalived_used
  changed_when: false
  check_mode: false
  failed_when: false # a new load balancer has no such file
  ignore_unreachable: true
  tags: covered

# If keepalived rejects the new configuration, none of these files changes.
- name: Write programs, units and the configuration
  bulkhead_files:
    files:
      # systemd creates the last three at each boot, but the configuration check needs them earlier.
      - path:
          - "{{ __keepalived_programs }}"
          - /etc/systemd/system/keepalived.service.d
          - /run/keepalived
          - /run/keepalived/hold
          - /run/keepalived/yield
        directory: true
        mode: "0755"
      - path: "{{ __keepalived_programs }}/haproxy-answers"
        source: haproxy-answers
        mode: "0755"
      - path: "{{ __keepalived_programs }}/vrrp-priority"
        source: vrrp-priority
        mode: "0755"
      - >-
        {{ {'keepalived-state': [], 'lb-invariants': [], 'hand-over': 'Reload the hand-over rules',
            'address-guard': 'Restart the guard'} | node_programs }}
      # Both are read at each call, so they need no handler.
      - path: /etc/keepalived/floating-ip
        source: "{{ keepalived_move_script }}"
        mode: "0700"
        secret: true
        when: "{{ keepalived_move_script | length > 0 }}"
      - path: /etc/keepalived/floating-ip.json
        content: "{{ keepalived_move_secrets | to_json }}\n"
        mode: "0600"
        secret: true
        when: "{{ keepalived_move_script | length > 0 }}"
      - path: "{{ __keepalived_script_files }}"
        absent: true
        when: "{{ keepalived_move_script | length == 0 }}"
      - path: /etc/keepalived/hand-over.json
        template: hand-over.json.j2
        mode: "0644"
        notify: Reload the hand-over rules
      - path: /etc/keepalived/hand-over.nft
        template: hand-over.nft.j2
        mode: "0644"
        validate: nft --check --file %s
        notify: Reload the hand-over rules
      - path: /etc/systemd/system/bulkhead-hand-over.service
        template: bulkhead-hand-over.service.j2
        mode: "0644"
        notify: Reload the hand-over rules
      - path: /etc/keepalived/address-guard.json
        template: address-guard.json.j2
        mode: "0644"
        notify: [Restart the guard, Reload the hand-over rules]
      - path: /etc/systemd/system/bulkhead-address-guard.service
        template: bulkhead-address-guard.service.j2
        mode: "0644"
        notify: Restart the guard
      - path: /etc/systemd/system/bulkhead-lb-invariants.service
        template: bulkhead-lb-invariants.service.j2
        mode: "0644"
        notify: Restart the timer of the invariants
      - path: /etc/systemd/system/bulkhead-lb-invariants.timer
        template: bulkhead-lb-invariants.timer.j2
        mode: "0644"
        notify: Restart the timer of the invariants
      - path: /etc/systemd/system/keepalived.service.d/bulkhead.conf
        template: bulkhead.conf.j2
        mode: "0644"
        notify: Restart keepalived
      - path: /etc/keepalived/keepalived.conf
        template: keepalived.conf.j2
        vars:
          keepalived_instances: >-
            {{ keepalived_instances
               | keepalived_used_router_ids(__keepalived_used.results | map(attribute='stdout_lines', default=[])) }}
        mode: "0644"
        validate: keepalived --config-test --use-file=%s
        notify: Reload keepalived
  register: __keepalived_files
