---
# Settings of `release` for the pools.
__gunicorn_release_settings:
  ready_path: "{{ gunicorn_ready_path }}"
  check_host: "{{ gunicorn_check_host }}"
  front: "{{ __gunicorn_front }}"
  static: "{{ gunicorn_static }}"
  pools: "{{ gunicorn_pools | map('combine', {'start_deadline_seconds': gunicorn_start_deadline_seconds}) }}"

# Services in front of the pools, in start order.
__gunicorn_front: >-
  {{ ['request-'] | product(['buffer', 'queue'] + __gunicorn_files | map(attribute='name') | list,
                            [gunicorn_suffix ~ '.service']) | map('join') | list }}

# What nginx serves without the application.
__gunicorn_files: >-
  {{ ([{'name': 'static'} | combine(gunicorn_static)] if gunicorn_static | length > 0 else [])
     + ([{'name': 'media', 'url': ''} | combine(gunicorn_media)] if gunicorn_media | length > 0 else []) }}
__gunicorn_files_gone: "{{ ['static', 'media'] | difference(__gunicorn_files | map(attribute='name')) }}"

# Directories of the files that the application can send with X-Accel-Redirect, by path prefix.
__gunicorn_protected: >-
  {{ ({gunicorn_media.url: gunicorn_media.directory} if gunicorn_media.url | default('') else {})
     | combine({gunicorn_media.internal_url | default('/protected/'):
                gunicorn_media.internal_directory | default(gunicorn_media.directory, true)}) }}

# Connections to the request queue: requests, and the streams of ASGI pools, which pass through it twice.
__gunicorn_queue_connections: >-
  {{ gunicorn_open_files_max
     + 2 * gunicorn_open_streams_max * (gunicorn_pools | selectattr('interface', 'defined')
                                        | selectattr('interface', 'equalto', 'asgi') | length) }}

# Size buckets in MB. A large request or response counts as the next bucket up.
__gunicorn_stored_sizes: [4, 16, 64, 256, 1024, 4096, 16384, 65536]
# `df` has one line for each of its two paths that exists, after the heading.
__gunicorn_disk_megabytes: "{{ __gunicorn_disk.stdout_lines[1] | int }}"
__gunicorn_stored_max_megabytes: "{{ gunicorn_stored_max_megabytes or __gunicorn_disk_megabytes // 4 }}"

# A dry run on a new host, or for a new application: no service exists yet.
__gunicorn_bare: >-
  {{ ansible_check_mode and (__gunicorn_install is changed
                             or '/etc/bulkhead/requests' ~ gunicorn_suffix in __gunicorn_front_files.changed_paths) }}

__gunicorn_syntax_check: /usr/bin/python3 -c "import ast, sys; ast.parse(open(sys.argv[1]).read())" %s
