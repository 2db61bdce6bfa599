---
- name: Converge
  hosts: load_balancers:databases
  roles:
    - role: pki
  handlers:
    # Stands in for a service: counts its reloads.
    - name: Count the reloads
      ansible.builtin.shell:
        cmd: echo reload >> /run/reloads
      changed_when: true
      listen: node certificate changed
