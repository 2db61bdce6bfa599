---
# `make up VOLUMES=yes` adds this to the lab: filers, and separate kernels for all hosts that export or mount volumes
# (adr/0024).
all:
  children:
    filers:
      hosts:
        nfs1: {ansible_host: 198.18.0.71}
        nfs2: {ansible_host: 198.18.0.72}
      vars:
        lab_kernel: own
        lab_cpu_shares: 512 # less than databases, brokers and load balancers
        # A sparse file: it uses only the space that is written.
        lab_disks: [ubdb=4096]
        node_memory_megabytes: 384
    app_servers:
      vars:
        lab_kernel: own
        lab_cpu_shares: 512 # less than databases, brokers and load balancers
        node_memory_megabytes: 3328
    workers:
      vars:
        lab_kernel: own
        lab_cpu_shares: 512 # less than databases, brokers and load balancers
        node_memory_megabytes: 2048
