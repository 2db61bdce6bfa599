---
- name: Export again
  ansible.builtin.command:
    cmd: exportfs -ra
  changed_when: true
  when: __nfs_server_was_running

# Clients wait during the restart, and then reclaim their locks.
- name: Restart the NFS server
  bulkhead_rolling:
    systemd_service:
      name: nfs-server.service
      state: restarted
  throttle: 1
  when: __nfs_server_was_running

- name: Adjust DRBD
  bulkhead_rolling:
    command:
      argv: [drbdadm, adjust, "{{ nfs_server_volumes[0].id }}"]
  changed_when: true
  throttle: 1
  when: not __nfs_server_bare and __nfs_server_drbd_start is not changed

# The volume stays in service.
- name: Restart filer-watch
  ansible.builtin.systemd_service:
    name: filer-watch.service
    state: restarted
  when: not __nfs_server_bare and __nfs_server_watch_start is not changed
