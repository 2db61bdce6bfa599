---
- name: Converge
  hosts: workers
  roles:
    - role: pki
    - role: release
