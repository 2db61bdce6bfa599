---
- name: Restart {{ __postgres_restarting }}
  when: inventory_hostname == __postgres_restarting
  any_errors_fatal: true # if a member does not come back, the others must not restart
  vars:
    __postgres_standbys: >-
      {{ __postgres_now.json.members | default([]) | rejectattr('role', 'equalto', 'leader')
         | selectattr('state', 'equalto', 'streaming') | selectattr('role', 'in', ['quorum_standby', 'sync_standby']) }}
    __postgres_leads: >-
      {{ __postgres_now.json.members | default([]) | selectattr('role', 'equalto', 'leader')
         | map(attribute='name') }}
  block:
    - name: Wait until all other members can take over
      bulkhead_wait:
        uri:
          url: "{{ __postgres_rest_url }}/cluster"
          ca_path: "{{ pki_directory }}/ca.crt"
        until: >-
          result.json.members | default([]) | selectattr('state', 'equalto', 'streaming')
          | selectattr('role', 'in', ['quorum_standby', 'sync_standby']) | length == postgres_members | length - 1
        seconds: "{{ postgres_wait_seconds // 3 }}"
      register: __postgres_now
      failed_when: false # the next task reports the missing members

    - name: Refuse the restart if a member is missing or Patroni is paused
      ansible.builtin.assert:
        that:
          - __postgres_standbys | length == postgres_members | length - 1
          - not __postgres_now.json.pause | default(false)
        quiet: true
        fail_msg: >-
          {{ inventory_hostname }}: PostgreSQL needs a restart for its new settings, but
          {{ 'Patroni is paused. Run `sudo patronictl resume` there, then run this again.'
             if __postgres_now.json.pause | default(false)
             else 'these members cannot take over: ' ~ __postgres_member_names | difference(__postgres_standbys
             | map(attribute='name')) | difference(__postgres_leads) | join(', ')
             ~ '. Check `sudo patronictl list` there, repair them, then run this again.' }}

    - name: Switch over to a standby while the load balancers hold requests
      bulkhead_hand_over:
        tier: databases
        standbys: "{{ __postgres_standbys }}"
      register: __postgres_hand_over
      when: inventory_hostname in __postgres_leads and not __postgres_leader_first and postgres_members | length > 1

    # Connections to the old primary break here. Patroni responds with 503 after 20 s if the primary is still writing a
    # checkpoint. The switchover then continues.
    - name: Switch over without holding requests
      ansible.builtin.uri:
        url: "{{ __postgres_rest_url }}/switchover"
        method: POST
        body_format: json
        body: {leader: "{{ inventory_hostname }}"}
        ca_path: "{{ pki_directory }}/ca.crt"
        client_cert: "{{ pki_directory }}/node.crt"
        client_key: "{{ pki_directory }}/node.key"
        url_username: patroni
        url_password: "{{ postgres_rest_password }}"
        force_basic_auth: true
        timeout: "{{ postgres_wait_seconds }}"
        status_code: [200, 503]
      when: __postgres_hand_over is not skipped and __postgres_hand_over is not changed
      changed_when: true
      no_log: true

    - name: Wait until another member is the primary
      bulkhead_wait:
        uri:
          url: "{{ __postgres_rest_url }}/cluster"
          ca_path: "{{ pki_directory }}/ca.crt"
        until: >-
          result.json.members | default([]) | selectattr('role', 'equalto', 'leader')
          | selectattr('state', 'equalto', 'running') | rejectattr('name', 'equalto', inventory_hostname) | length == 1
        seconds: "{{ postgres_wait_seconds }}"
        delay: 2
      when: __postgres_hand_over is not skipped

    - name: Restart the primary in place while the load balancers hold requests
      bulkhead_hand_over:
        tier: databases
      register: __postgres_in_place
      when: inventory_hostname in __postgres_leads and __postgres_leader_first

    - name: Restart the primary in place without holding requests
      ansible.builtin.uri:
        url: "{{ __postgres_rest_url }}/restart"
        method: POST
        body_format: json
        body: {role: primary}
        ca_path: "{{ pki_directory }}/ca.crt"
        client_cert: "{{ pki_directory }}/node.crt"
        client_key: "{{ pki_directory }}/node.key"
        url_username: patroni
        url_password: "{{ postgres_rest_password }}"
        force_basic_auth: true
        timeout: "{{ postgres_wait_seconds }}"
      when: __postgres_in_place is not skipped and __postgres_in_place is not changed
      changed_when: true
      no_log: true

    - name: Restart the only member while the load balancers hold requests
      bulkhead_hand_over:
        tier: databases
        restart_patroni: true
      register: __postgres_alone
      when: inventory_hostname in __postgres_leads and not __postgres_leader_first and postgres_members | length == 1

    - name: Restart Patroni and PostgreSQL
      ansible.builtin.systemd_service:
        name: patroni.service
        state: restarted
        daemon_reload: true
      when:
        - inventory_hostname not in __postgres_leads or not __postgres_leader_first
        - __postgres_alone is not changed

    - name: Wait until the member is back
      bulkhead_wait:
        uri:
          url: "{{ __postgres_rest_url }}/patroni"
          ca_path: "{{ pki_directory }}/ca.crt"
          status_code: [200, 503]
        until: >-
          result.json.state | default('') == 'running'
          and (result.json.role == 'primary' or result.json.replication_state | default('') == 'streaming')
        seconds: "{{ postgres_wait_seconds }}"
        delay: 2
