---
all:
  children:
    load_balancers:
      hosts:
        core1: {ansible_host: 198.18.61.11, node_memory_megabytes: 4096}
        app1: {accepts_public_traffic: false}
    databases:
      hosts: {core1: {}}
    brokers:
      hosts: {core1: {}}
    builders:
      hosts: {core1: {}}
    backups:
      hosts: {core1: {}}
    monitors:
      hosts: {core1: {}}
    app_servers:
      hosts:
        app1: {ansible_host: 198.18.61.22, lab_kernel: own, node_memory_megabytes: 2560}
    workers:
      hosts: {app1: {}}
    filers:
      hosts:
        nfs1: {ansible_host: 198.18.61.61}
        nfs2: {ansible_host: 198.18.61.62}
        nfs3: {ansible_host: 198.18.61.63}
      vars:
        lab_kernel: own
        lab_disks: [ubdb=512]
        node_memory_megabytes: 512
  vars:
    lab_name: bulkhead-filer_pair
    lab_network: 198.18.61.0/24
