---
# Old processes finish their connections. A stopped service is started.
- name: Reload the request buffer
  ansible.builtin.systemd_service:
    name: request-buffer{{ gunicorn_suffix }}.service
    state: reloaded
  when: not __gunicorn_bare

- name: Reload the services for files
  ansible.builtin.systemd_service:
    name: request-{{ item.name }}{{ gunicorn_suffix }}.service
    state: reloaded
  loop: "{{ __gunicorn_files }}"
  loop_control:
    label: "{{ item.name }}"
  when: not __gunicorn_bare

- name: Reload the request queue
  ansible.builtin.systemd_service:
    name: request-queue{{ gunicorn_suffix }}.service
    state: reloaded
  listen: node certificate changed
  when: not __gunicorn_bare
