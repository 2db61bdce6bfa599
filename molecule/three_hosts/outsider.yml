---
- name: A host on the same network that the cluster does not know
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Add it for this run only
      ansible.builtin.add_host:
        name: outsider
        ansible_host: "{{ lab_network | replace('.0/24', '.99') }}"
      changed_when: false # changes no host
