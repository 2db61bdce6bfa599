---
# Uses Bulkhead's strategy and actions once, in a dry run, so that `make check` shows what Ansible deprecates of them.
- name: Plugins
  hosts: localhost
  connection: local
  check_mode: true
  tasks:
    - name: Render a template
      bulkhead_files:
        files:
          - path: "{{ playbook_dir }}/users.cfg"
            template: ../templates/haproxy/users.cfg.j2
            mode: "0600"
      vars:
        haproxy_stats_user: operator
        haproxy_stats_password: example
        haproxy_stats_previous_logins: []
        haproxy_site_login: {}
        haproxy_sites: []

    - name: Look for a package
      bulkhead_packages:
        name: dpkg
