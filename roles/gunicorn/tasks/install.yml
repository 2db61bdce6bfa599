---
# The packages' own services would listen on port 80. A preset applies to new packages only, so services that an
# operator already runs stay.
- name: Disable the packages' own services
  bulkhead_files:
    files:
      - path: /etc/systemd/system-preset
        directory: true
        mode: "0755"
      - path: /etc/systemd/system-preset/10-bulkhead-requests.preset
        content: |
          disable nginx.service
          disable haproxy.service
        mode: "0644"

- name: Install nginx and HAProxy
  bulkhead_packages:
    name: [nginx, haproxy]
    policy_rc_d: 101
  register: __gunicorn_install

# With a shared user, a link among one application's static files could expose the requests of another.
- name: Create the user of an additional application's nginx
  ansible.builtin.user:
    name: "{{ gunicorn_suffix | footprint('web_user') }}"
    group: www-data
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin
  when: gunicorn_suffix | length > 0
