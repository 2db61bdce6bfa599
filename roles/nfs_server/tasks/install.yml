---
# policy_rc_d keeps the package from starting the server with older NFS versions and their open ports.
- name: Install the NFS server
  bulkhead_packages:
    name: >-
      {{ ['nfs-kernel-server', 'e2fsprogs'] + (['drbd-utils', 'kmod', 'procps', 'psmisc'] if nfs_server_pair else []) }}
    policy_rc_d: 101
  register: __nfs_server_install
