---
- name: The application of the scenario hosts, with a view, a task and a query that misbehave
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
    monitors_source: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/journal"
  tasks:
    - name: Copy the application
      ansible.builtin.copy:
        src: "{{ playbook_dir }}/../sequence/files/journal/"
        dest: "{{ monitors_source }}"
        mode: "0644"
        directory_mode: "0755"

    - name: Add the jobs and the faults
      ansible.builtin.copy:
        content: "{{ lookup('ansible.builtin.file', playbook_dir ~ '/' ~ item.value) | replace('hello', 'journal') }}\n"
        dest: "{{ monitors_source }}/{{ item.key }}"
        mode: "0644"
      loop: "{{ monitors_files | dict2items }}"
      vars:
        monitors_files:
          requirements.txt: ../hosts/files/requirements.txt
          journal/celery.py: ../../examples/hello/hello/celery.py
          journal/jobs.py: ../hosts/files/tasks.py
          journal/job_urls.py: ../hosts/files/urls.py
          journal/tasks.py: files/tasks.py
          journal/urls.py: files/urls.py
