---
- name: Converge the builder and load balancer
  hosts: databases
  roles:
    - role: pki
    - role: builder
    - role: haproxy

- name: Converge the application node
  hosts: app_servers
  roles:
    - role: pki
    - role: release
    - role: gunicorn
    - role: repository_ssh
  tasks:
    # Stands in for a mounted volume. No release needs it yet.
    - name: Make the directory of the volume
      ansible.builtin.file:
        path: /srv/volumes/volume1/repositories
        state: directory
        owner: "{{ application.name }}"
        group: "{{ application.name }}"
        mode: "0750"
