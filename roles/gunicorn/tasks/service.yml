---
# Must run first: a changed socket may have used the port that the request queue needs.
- name: Apply changes
  ansible.builtin.meta: flush_handlers

- name: Start the services in front of the pools
  bulkhead_service:
    name: "{{ item }}"
    enabled: true
    state: started
  loop: "{{ __gunicorn_front }}"
  when: not __gunicorn_bare

# Runs after the reload of the request queue, which then no longer routes to them.
- name: Stop unused file services
  ansible.builtin.command: # noqa: command-instead-of-module
    cmd: systemctl disable --now request-{{ item }}{{ gunicorn_suffix }}.service
    removes: /etc/systemd/system/request-{{ item }}{{ gunicorn_suffix }}.service
  loop: "{{ __gunicorn_files_gone }}"

- name: Remove unused file services
  bulkhead_files:
    files:
      - path: >-
          {{ ['/etc/systemd/system/request-'] | product(__gunicorn_files_gone, [gunicorn_suffix ~ '.service'])
             | map('join') }}
        absent: true

# Before the first deploy there is no current release, and this does nothing.
- name: Keep the current release running
  ansible.builtin.command:
    cmd: /usr/local/lib/bulkhead/release{{ gunicorn_suffix }} ensure
  register: __gunicorn_ensured
  changed_when: __gunicorn_ensured.stdout == 'changed'
  tags: covered
