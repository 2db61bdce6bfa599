---
all:
  hosts:
    base1: {ansible_host: 198.18.10.11, lab_hostname: base1} # as on AWS
    base2: {ansible_host: 198.18.10.12, lab_disk_megabytes: 1024}
  vars:
    lab_name: bulkhead-base
    lab_network: 198.18.10.0/24
    lab_cloud_image: true
    environment_name: base
    internal_network: 198.18.10.0/24
    node_memory_megabytes: 512
    virtual_addresses: []
    base_operators:
      - {name: ada, keys: ["{{ lookup('ansible.builtin.file', lab_state ~ '/ssh_key.pub') }}"]}
      - {name: grace, keys: ["{{ lookup('ansible.builtin.file', lab_state ~ '/ssh_key.pub') }}"], sudo: false}
    base_former_operators: [former]
