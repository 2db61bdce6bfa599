---
# One play of each shape in playbooks/site.yml. Each writes /srv/SERVICE.conf, and a reload copies it to SERVICE.loaded.
# A test can hold a host in /srv/pause, and interrupt the converge there.
- name: Preflight
  ansible.builtin.import_playbook: preflight.yml

- name: Base
  hosts: all:!localhost
  vars: {independent_hosts: true, service: base, settings: "{{ base_setting }}"}
  tasks: &tasks
    - name: Write the settings
      bulkhead_files:
        files:
          - "{{ ['haproxy-marks'] | node_programs }}"
          - path: /srv/{{ service }}.conf
            content: "{{ settings }}"
            mode: "0644"
            validate: /srv/pause {{ service }}-write %s
            notify: Reload
  handlers: &handlers
    - name: Reload
      ansible.builtin.shell: /srv/pause {{ service }}-reload && cp /srv/{{ service }}.conf /srv/{{ service }}.loaded
      changed_when: true
  post_tasks: &post_tasks
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}

- name: Databases
  hosts: all:!localhost
  vars: {service: database, settings: "{{ database_setting }}"}
  pre_tasks:
    - name: Let later converges check the privileges
      bulkhead_check:
        output_of: cat /srv/privileges
    - name: Revoke other privileges
      ansible.builtin.shell: grep -qx LOGIN /srv/privileges || { echo LOGIN >/srv/privileges; echo revoked; }
      register: privileges
      changed_when: privileges.stdout == 'revoked'
      tags: covered
  tasks: *tasks
  handlers: *handlers
  post_tasks: *post_tasks

- name: Builders
  hosts: host3
  vars: {independent_hosts: true, service: builder, settings: "{{ builder_setting }}"}
  tasks: *tasks
  handlers: *handlers
  post_tasks: *post_tasks

- name: Load balancers
  hosts: all:!localhost
  serial: 1
  any_errors_fatal: true
  vars: {service: balancer, settings: "{{ balancer_setting }}"}
  tasks: *tasks
  handlers: *handlers
  post_tasks: *post_tasks

- name: Application servers
  hosts: all:!localhost
  vars: {independent_hosts: true, service: application, settings: "{{ application_setting }}"}
  tasks: *tasks
  handlers: *handlers
  post_tasks: *post_tasks

- name: Monitors
  hosts: host1
  vars:
    service: monitor
    settings: "{{ lookup('file', lookup('env', 'BULKHEAD_PROJECT') ~ '/' ~ rule_files[0]) }}"
  tasks: *tasks
  handlers: *handlers
  post_tasks: *post_tasks
