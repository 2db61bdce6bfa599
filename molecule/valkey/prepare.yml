---
- name: All nodes
  hosts: all
  gather_facts: false
  roles:
    - role: base

- name: The addresses, which keepalived would give
  hosts: load_balancers
  gather_facts: false
  tasks:
    - name: Give the load balancer its addresses
      ansible.builtin.command:
        cmd: ip address replace {{ item.address }}/24 dev eth0
      loop: "{{ virtual_addresses }}"
      changed_when: true

- name: The application's host
  hosts: app_servers
  gather_facts: false
  tasks:
    - name: Install the library that Django's cache uses
      bulkhead_packages:
        name: python3-redis

- name: The caches
  hosts: caches
  gather_facts: false
  tasks:
    - name: Install nftables, with which a test partitions the primary
      bulkhead_packages:
        name: nftables
