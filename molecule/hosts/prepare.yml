---
- name: The ordinary project, with the Celery settings of examples/hello and a task that retries
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Generate the project
      ansible.builtin.command:
        cmd: >-
          {{ ansible_playbook_python }} -m tests.ordinary --add tests/instrumented molecule/hosts/files
          {{ hosts_more_files | default('') }}
        creates: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/journal/manage.py"

    - name: Replace the Celery settings
      ansible.builtin.copy:
        content: "{{ lookup('ansible.builtin.file', hosts_celery) | replace('hello', 'journal') }}\n"
        dest: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/journal/journal/celery.py"
        mode: "0644"
      vars:
        hosts_celery: "{{ playbook_dir }}/../../examples/hello/hello/celery.py"
