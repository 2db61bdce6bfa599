---
- name: The users' clients
  hosts: databases
  gather_facts: false
  tasks:
    - name: Install them
      bulkhead_packages:
        name: [git, mercurial, openssh-client, curl]
