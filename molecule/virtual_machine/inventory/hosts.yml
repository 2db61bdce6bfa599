---
all:
  hosts:
    ca: {ansible_host: 198.18.57.99}
  vars:
    environment_name: virtual_machine
    lab_name: bulkhead-virtual_machine
    lab_network: 198.18.57.0/24
