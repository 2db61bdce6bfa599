---
# Only for creating the hosts. `bulkhead new` writes the inventory of the cluster.
all:
  hosts:
    server1: {ansible_host: 198.18.66.11, lab_cloud_image: true}
    server2: {ansible_host: 198.18.66.12, lab_cloud_image: true}
    server3: {ansible_host: 198.18.66.13, lab_cloud_image: true}
    ca: {ansible_host: 198.18.66.99}
  vars:
    environment_name: wagtail
    lab_name: bulkhead-wagtail
    lab_network: 198.18.66.0/24
