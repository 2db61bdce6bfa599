---
- name: Write etcd-leader, which keeps the leader off the primary's host
  bulkhead_files:
    files:
      - "{{ {'etcd-leader': 'Restart etcd-leader'} | node_programs }}"
      - path: "{{ __etcd_leader_settings }}"
        content: >-
          {{ {'endpoint': node_address ~ ':2379', 'ca_path': pki_directory ~ '/ca.crt',
              'password': etcd_root_password} | to_json }}
        mode: "0600"
        secret: true
      - path: /etc/systemd/system/etcd-leader.service
        template: etcd-leader.service.j2
        mode: "0644"
        notify: Restart etcd-leader
  register: __etcd_leader_files

- name: Start etcd-leader
  bulkhead_service:
    name: etcd-leader.service
    enabled: true
    state: started
    daemon_reload: "{{ __etcd_leader_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not ansible_check_mode # in a dry run, the unit may not exist yet
  register: __etcd_leader_start
