---
# Only on the database hosts, so that a converge of that tier usually connects to no other.
- name: Check whether this cluster ever had a fenced host
  ansible.builtin.stat:
    path: "{{ __fencing_file }}"
    get_checksum: false
    get_mime: false
    get_attributes: false
  when: inventory_hostname in groups[databases_group] | default([])
  register: __fencing_known

- name: Skip clusters that never had a fenced host
  ansible.builtin.meta: end_role
  when: >-
    fencing_record | length == 0
    and groups[databases_group] | default([]) | select('in', ansible_play_hosts)
        | map('extract', hostvars, ['__fencing_known', 'stat', 'exists']) | select | length == 0

- name: Read the fencing record and check for database data
  ansible.builtin.shell:
    cmd: |
      cat {{ __fencing_file }} 2>/dev/null || echo '{}'
      ls -d /var/lib/etcd/default/member /var/lib/postgresql/*/*/PG_VERSION 2>/dev/null || true
  check_mode: false # read-only
  changed_when: false # read-only
  register: __fencing_state

- name: Select the newest record and drop rebuilt hosts from it
  ansible.builtin.set_fact:
    __fencing: >-
      {{ ansible_play_hosts | map('extract', hostvars, ['__fencing_state', 'stdout_lines'])
         | fencing_record(ansible_play_hosts | map('extract', hostvars, 'node_address'), fencing_record) }}
  run_once: true

# A failed host takes no part in later plays.
- name: Refuse a fenced host that has returned with its old data
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} is fenced, and still has its old data. Delete it with
      `bulkhead db.reinit {{ inventory_hostname }}`, then converge again.
  when: node_address in __fencing.hosts | map(attribute='address')
