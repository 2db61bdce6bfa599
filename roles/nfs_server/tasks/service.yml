---
- name: Mount the volumes
  bulkhead_service:
    name: "{{ volume.unit }}"
    enabled: true
    state: started
    daemon_reload: "{{ __nfs_server_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not __nfs_server_bare
  loop: "{{ nfs_server_volumes }}"
  loop_control:
    loop_var: volume
    label: "{{ volume.id }}"

- name: Start the NFS server
  bulkhead_service:
    name: nfs-server.service
    enabled: true
    state: started
    daemon_reload: "{{ __nfs_server_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not __nfs_server_bare
  register: __nfs_server_start

# Clients are configured later in the same run and need the exports.
- name: Apply changes before clients mount the volumes
  ansible.builtin.meta: flush_handlers
