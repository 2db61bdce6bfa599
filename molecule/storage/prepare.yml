---
- name: The addresses of the load balancer
  hosts: load_balancers
  tasks:
    - name: Give it the addresses, which keepalived would give
      ansible.builtin.command:
        cmd: ip address replace {{ item.address }}/24 dev eth0
      loop: "{{ virtual_addresses }}"
      changed_when: true

- name: The real clients
  hosts: databases
  tasks:
    - name: Install them
      bulkhead_packages:
        name: [git, mercurial, openssh-client, curl]
