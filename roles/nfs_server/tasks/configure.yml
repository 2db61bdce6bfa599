---
- name: Write the mounts, the exports and the server's settings
  bulkhead_files:
    files:
      - path:
          - /etc/systemd/system-generators
          - /etc/systemd/system/nfs-server.service.d
          - /etc/nfs.conf.d
          - /etc/exports.d
        directory: true
        mode: "0755"
      - path: "{{ __nfs_server_masked }}"
        content: ""
        mode: "0644"
      # In a pair, the UUID could lead to the disk below DRBD.
      - "{{ [] if nfs_server_pair else nfs_server_volumes | volume_units('volume.mount.j2') }}"
      - path: /etc/systemd/system/nfs-server.service.d/bulkhead.conf
        template: nfs-server.conf.j2
        mode: "0644"
      - path: /etc/systemd/system/nfsdcld.service.d/bulkhead.conf
        absent: true
        when: "{{ not nfs_server_pair }}"
      - path: /etc/exports.d/bulkhead.exports
        template: exports.j2
        mode: "0644"
        notify: Export again
      - path: /etc/nfs.conf.d/bulkhead.conf
        template: nfs.conf.j2
        mode: "0644"
        notify: Restart the NFS server
  register: __nfs_server_files
