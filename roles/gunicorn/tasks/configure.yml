---
- name: Read the size of the disk for the request buffer
  ansible.builtin.command:
    argv: [df, --block-size=1M, --output=size, /var/lib/request-buffer, /var/lib]
  register: __gunicorn_disk
  changed_when: false  # it only reads
  check_mode: false
  # Before the first converge, the first directory does not exist.
  failed_when: __gunicorn_disk.stdout_lines | length < 2

# The pools' worker is in the package that role release installs, which the play lists before this one.
- name: Register the pools with the release program, and configure the request buffer and queue
  bulkhead_files:
    files:
      - path: /etc/bulkhead/release{{ gunicorn_suffix }}.d/gunicorn.json
        content: "{{ __gunicorn_release_settings | to_nice_json(sort_keys=true) }}\n"
        mode: "0644"
      - path: /etc/{{ gunicorn_application }}/gunicorn
        directory: true
        group: "{{ gunicorn_application }}"
        mode: "0750"
      - path: /etc/bulkhead/requests{{ gunicorn_suffix }}
        directory: true
        mode: "0755"
      - path: /etc/bulkhead/requests{{ gunicorn_suffix }}/nginx.conf
        template: request-buffer.conf.j2
        mode: "0644"
        notify: Reload the request buffer
      - path: /etc/bulkhead/requests{{ gunicorn_suffix }}/haproxy.cfg
        template: request-queue.cfg.j2
        mode: "0644"
        validate: haproxy -c -f %s
        notify: Reload the request queue
      - path: /etc/systemd/system/request-buffer{{ gunicorn_suffix }}.service
        template: request-buffer.service.j2
        mode: "0644"
        notify: Reload systemd
      - path: /etc/systemd/system/request-queue{{ gunicorn_suffix }}.service
        template: request-queue.service.j2
        mode: "0644"
        notify: Reload systemd
  register: __gunicorn_front_files

- name: Configure the static and media file services
  bulkhead_files:
    files:
      - path: /etc/bulkhead/requests{{ gunicorn_suffix }}/{{ files.name }}.conf
        template: request-files.conf.j2
        mode: "0644"
        notify: Reload the services for files
      - path: /etc/systemd/system/request-{{ files.name }}{{ gunicorn_suffix }}.service
        template: request-files.service.j2
        mode: "0644"
        notify: Reload systemd
  loop: "{{ __gunicorn_files }}"
  loop_control:
    loop_var: files
    label: "{{ files.name }}"

- name: Write each pool's settings, socket and services
  bulkhead_files:
    files:
      - path: /etc/{{ gunicorn_application }}/gunicorn/{{ pool.name }}.py
        template: gunicorn.conf.py.j2
        group: "{{ gunicorn_application }}"
        mode: "0640"
        # An invalid file would stop Gunicorn at its next reload.
        validate: "{{ __gunicorn_syntax_check }}"
        notify: application settings changed
      - path: /etc/systemd/system/{{ gunicorn_application }}-{{ pool.name }}.socket
        template: pool.socket.j2
        mode: "0644"
        notify: Restart the sockets
      - path: /etc/systemd/system/{{ gunicorn_application }}-{{ pool.name }}.service
        template: pool.service.j2
        mode: "0644"
        notify: Reload systemd
      - path: /etc/systemd/system/{{ gunicorn_application }}-{{ pool.name }}-ready@.socket
        template: ready.socket.j2
        mode: "0644"
        notify: Reload systemd
      - path: /etc/systemd/system/{{ gunicorn_application }}-{{ pool.name }}@.service
        template: instance.service.j2
        mode: "0644"
        notify: Reload systemd
  loop: "{{ gunicorn_pools }}"
  loop_control:
    loop_var: pool
    label: "{{ pool.name }}"
