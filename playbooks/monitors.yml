---
# Converges all monitoring. Exporters come first, so that Prometheus finds every target up.
- name: Exporters
  hosts: all:!localhost
  vars: {independent_hosts: true, recorded_applications: "{{ additional_applications }}"}
  gather_facts: false
  tasks:
    # Most hosts got theirs in an earlier play of site.yml.
    - name: Issue the host's certificate
      ansible.builtin.include_role:
        name: pki
        apply: {tags: pki}
      when: exporters_monitors | length > 0 and __pki_request is not defined
      tags: pki

    - name: Let later converges check that the certificate exists
      bulkhead_check:
        succeeds: test -e {{ pki_directory | quote }}/node.crt
      when: exporters_monitors | length > 0

    - name: Set up the exporters
      ansible.builtin.import_role:
        name: exporters
      tags: exporters

    - name: Export the metrics of the additional applications
      ansible.builtin.include_tasks: tasks/application.yml
      vars:
        application_roles: [exporters]
        application_tasks: "{{ 'facts.yml' if exporters_monitors else 'facts_absent.yml' }}"
      loop: "{{ recorded_applications | pending_applications }}"
      loop_control: {loop_var: application_scope}
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always

- name: Monitors
  hosts: monitors
  gather_facts: false
  roles:
    - role: monitor
      tags: monitor
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
