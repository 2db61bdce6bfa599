---
# Saves the journal of each host after a scenario has failed, before Molecule removes the hosts.
- name: Save the journals
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    lab_state: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}"
    lab_logs: "{{ lookup('ansible.builtin.env', 'SCENARIOS_LOGS', default=lab_state | dirname ~ '/logs') }}"
    # Written by create.yml, which may have failed before that.
    lab_ssh_config: "{{ lookup('ansible.builtin.file', lab_state ~ '/ssh_config', errors='ignore') or '' }}"
  tasks:
    - name: Create the log directory
      ansible.builtin.file:
        path: "{{ lab_logs }}"
        state: directory
        mode: "0755"

    # If a host is dead or frozen, its file has the error instead.
    - name: Write each journal to {{ lab_logs }}
      ansible.builtin.shell:
        cmd: >-
          timeout 20 ssh -F {{ (lab_state ~ '/ssh_config') | quote }} {{ item | quote }}
          sudo journalctl --merge --output=short-iso-precise --lines=50000
          >{{ (lab_logs ~ '/' ~ lab_state | basename ~ '.' ~ item ~ '.journal') | quote }} 2>&1 || true
      loop: "{{ lab_ssh_config | regex_findall('^Host (\\w\\S*)$', multiline=true) }}"
      changed_when: true
