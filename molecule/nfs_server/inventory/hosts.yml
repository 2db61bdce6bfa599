---
all:
  children:
    filers:
      hosts:
        nfs1:
          ansible_host: 198.18.19.11
          # One disk for the volume, one for a second volume added later, and one with foreign data.
          lab_disks: [ubdb=512, ubdc=512, ubdd=64]
    app_servers:
      hosts:
        app1: {ansible_host: 198.18.19.21}
  vars:
    lab_name: bulkhead-nfs-server
    lab_network: 198.18.19.0/24
    lab_kernel: own
    node_memory_megabytes: 320
