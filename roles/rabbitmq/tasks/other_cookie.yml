---
# Brokers check the cookie only when they connect. So all can switch to a new one while running, and stay connected.
- name: Check whether the broker is running
  ansible.builtin.systemd_service:
    name: rabbitmq-server.service
  register: __rabbitmq_unit

- name: Change the cookie of a running broker
  when: __rabbitmq_unit.status.ActiveState | default('inactive') not in ['inactive', 'failed']
  any_errors_fatal: true # no broker may restart while the cookies differ
  block:
    - name: Refuse to change the cookie of only some brokers
      ansible.builtin.assert:
        that: rabbitmq_members | map(attribute='name') is subset(ansible_play_hosts_all)
        quiet: true
        fail_msg: >-
          {{ inventory_hostname }} is running with a different cookie than rabbitmq_erlang_cookie. All brokers must
          change it together. Run this again without --limit.

    - name: Stage the new cookie
      bulkhead_files:
        files:
          - path: "{{ __rabbitmq_cookie_file }}.new"
            content: "{{ rabbitmq_erlang_cookie }}"
            secret: true
            owner: rabbitmq
            group: rabbitmq
            mode: "0400"

    # The broker also replaces the file, so that its tools still reach it after an interrupted run.
    - name: Switch the broker to the new cookie
      ansible.builtin.command:
        argv:
          - rabbitmqctl
          - eval
          - >-
            {ok, Cookie} = file:read_file("{{ __rabbitmq_cookie_file }}.new"),
            ok = file:rename("{{ __rabbitmq_cookie_file }}.new", "{{ __rabbitmq_cookie_file }}"),
            erlang:set_cookie(binary_to_atom(Cookie)).
        removes: "{{ __rabbitmq_cookie_file }}.new" # an earlier attempt may have lost only the reply
      changed_when: true
      # On a busy host rabbitmqctl can time out while it connects, and the other brokers have switched by then.
      register: __rabbitmq_cookie_switch
      until: __rabbitmq_cookie_switch is not failed
      retries: 5
      delay: 2
