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

# A request queue that an earlier version started has not pulled it in.
- name: Start the journal of requests
  bulkhead_service:
    name: systemd-journald@requests.socket
    state: started
  when: not __gunicorn_bare

# After the request queue has been reloaded, which sends them nothing more.
- name: Stop services for files that the application no longer has
  ansible.builtin.command: # noqa: command-instead-of-module
    cmd: systemctl disable --now request-{{ item }}.service
    removes: /etc/systemd/system/request-{{ item }}.service
  loop: "{{ __gunicorn_files_gone }}"

- name: Remove services for files that the application no longer has
  bulkhead_files:
    files:
      - path: "{{ ['/etc/systemd/system/request-'] | product(__gunicorn_files_gone, ['.service']) | map('join') }}"
        absent: true

# Before the first deploy there is no current release, and this does nothing.
- name: Keep the current release running
  ansible.builtin.command:
    cmd: /usr/local/lib/bulkhead/release ensure
  register: __gunicorn_ensured
  changed_when: __gunicorn_ensured.stdout == 'changed'
