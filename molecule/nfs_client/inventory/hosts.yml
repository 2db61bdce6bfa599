---
all:
  children:
    filers:
      hosts:
        nfs1: {ansible_host: 198.18.29.11, lab_kernel: own, lab_disks: [ubdb=512, ubdc=512]}
        # An unavailable filer: it never serves anything, and does not respond at all while it is frozen.
        nfs2: {ansible_host: 198.18.29.12}
    app_servers:
      hosts:
        app1: {ansible_host: 198.18.29.21, lab_kernel: own}
  vars:
    lab_name: bulkhead-nfs-client
    lab_network: 198.18.29.0/24
