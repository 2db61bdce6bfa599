---
__rabbitmq_node: rabbit@{{ inventory_hostname }}
__rabbitmq_nodes: "{{ rabbitmq_members | map(attribute='name') | map('regex_replace', '^', 'rabbit@') }}"
__rabbitmq_long_names: "{{ '.' in inventory_hostname }}"
__rabbitmq_home: /var/lib/rabbitmq
__rabbitmq_data_directory: "{{ __rabbitmq_home }}/mnesia/{{ __rabbitmq_node }}"
# Written once this broker has been part of a working cluster. It is outside the data directory, so that it survives a
# loss of data.
__rabbitmq_formed_file: "{{ __rabbitmq_home }}/formed"
__rabbitmq_cookie_file: "{{ __rabbitmq_home }}/.erlang.cookie"
__rabbitmq_member_program: /usr/local/lib/bulkhead/rabbitmq-member
__rabbitmq_check_program: /usr/local/lib/bulkhead/rabbitmq-check-configuration
# The tested release of each series. conda-forge's package has the project's generic build, which runs on any CPU.
__rabbitmq_pinned:
  "4.2":
    version: 4.2.5
    url: https://conda.anaconda.org/conda-forge/linux-64/rabbitmq-server-4.2.5-ha770c72_1.conda
    sha256: 384e9342b759c00496f384287bd41d23ec0cc19349d7cdce9c833356493fe032
__rabbitmq_archive: >-
  {{ __rabbitmq_pinned[rabbitmq_version | rabbitmq_choice]
     | default({'version': rabbitmq_version | string, 'url': rabbitmq_archive_url,
                'sha256': rabbitmq_archive_sha256}) }}
__rabbitmq_version: "{{ __rabbitmq_archive.version }}"
__rabbitmq_is_conda: "{{ __rabbitmq_archive.url.endswith('.conda') }}"
__rabbitmq_release: /opt/rabbitmq/{{ __rabbitmq_version }}
__rabbitmq_tools: >-
  {{ ['ctl', '-diagnostics', '-plugins', '-queues', '-upgrade']
     | map('regex_replace', '^', '/usr/local/sbin/rabbitmq') }}
# The package's limit. A broker replays its queues at startup, and waits up to five minutes for the others.
__rabbitmq_start_seconds: "{{ [600, rabbitmq_wait_seconds] | max }}"

# A dry run on a new host: no service exists yet.
__rabbitmq_bare: "{{ ansible_check_mode and __rabbitmq_installed.stdout is not search('package [0-9]') }}"

# State of the members' disks. `formed` is true if any of them has been part of a working cluster.
__rabbitmq_found: "{{ __rabbitmq_disk.files | map(attribute='path') }}"
__rabbitmq_has_data: "{{ __rabbitmq_data_directory in __rabbitmq_found }}"
__rabbitmq_looked_at: "{{ rabbitmq_members | map(attribute='name') | intersect(ansible_play_hosts) }}"
__rabbitmq_formed: >-
  {{ __rabbitmq_looked_at | map('extract', hostvars, ['__rabbitmq_disk', 'files']) | flatten
     | selectattr('path', 'equalto', __rabbitmq_formed_file) | list | length > 0 }}
__rabbitmq_joins: "{{ not __rabbitmq_has_data and __rabbitmq_formed }}"
__rabbitmq_with_data: >-
  {{ __rabbitmq_looked_at | map('extract', hostvars, ['__rabbitmq_disk', 'files']) | flatten | map(attribute='path')
     | select('search', '/mnesia/rabbit@') | map('regex_replace', '^.*/rabbit@', '') }}

# A broker that an interrupted restart left drained goes first, because no other can stop meanwhile.
__rabbitmq_restart_order: >-
  {{ (((__rabbitmq_cluster.stdout | default('{}', true) | from_json or {}).drained | default([])
       | select('in', __rabbitmq_nodes) | list + __rabbitmq_nodes) | unique) | map('replace', 'rabbit@', '') }}
