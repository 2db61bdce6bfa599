---
# Adds a former operator for the role to lock out, and removes a package of the lab's image for the role to install. One
# host gets the site's own time daemon.
- name: Prepare
  hosts: all
  gather_facts: false
  tasks:
    - name: Make an account that is to lose its access
      ansible.builtin.user:
        name: former
        shell: /bin/bash

    - name: Let it in
      ansible.posix.authorized_key:
        user: former
        key: "{{ lookup('ansible.builtin.file', lab_state ~ '/ssh_key.pub') }}"

    - name: Take a package away
      ansible.builtin.command:
        cmd: dpkg --remove curl
        removes: /usr/bin/curl

    - name: Use chrony
      bulkhead_packages:
        name: chrony
      when: inventory_hostname == 'base2'
