---
all:
  children:
    workers:
      hosts:
        worker1: {ansible_host: 198.18.77.11, lab_kernel: own, lab_disks: [ubdb=1024]}
    databases: {}
  vars:
    lab_name: bulkhead-swap
    lab_network: 198.18.77.0/24
