---
- name: The application of the sequence test, with tasks, a cache and uploads
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Copy the application
      ansible.builtin.copy:
        src: "{{ playbook_dir }}/{{ item }}"
        dest: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/shop/"
        mode: "0644"
        directory_mode: "0755"
      loop: [../sequence/files/journal/, files/, ../../tests/ordinary/files/numbered_files.py]
