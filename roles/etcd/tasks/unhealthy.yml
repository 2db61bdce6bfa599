---
# Always fails. Members that cannot reach each other are the usual cause, and etcd's own errors do not name it.
- name: Connect to the other members
  ansible.builtin.command:
    argv: [timeout, "3", bash, -c, 'exec 3<>"/dev/tcp/$0/$1"', "{{ item.0.address }}", "{{ item.1 }}"]
  environment: {LC_ALL: C}
  loop: "{{ __etcd_others | product(['2379', '2380']) }}"
  loop_control:
    label: "{{ item.0.name }}:{{ item.1 }}"
  changed_when: false # only connects
  failed_when: false # the next task reports them
  register: __etcd_connections

- name: Report the unreachable members
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }}: etcd is not healthy.
      {% for attempt in __etcd_connections.results if attempt.rc != 0 -%}
      {% set member, port = attempt.item -%}
      It cannot reach {{ member.name }} at {{ member.address }}:{{ port }}
      ({{ attempt.stderr.split(': ') | last | lower or 'timed out' }}).
      {% else -%}
      It can connect to all other members.
      {% endfor -%}
      Check that etcd runs on all of them, and that the provider's firewall allows TCP ports 2379 and 2380 between the
      hosts. For its log, run `journalctl --unit etcd` on this host.
