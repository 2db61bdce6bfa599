---
__repository_ssh_etc: /etc/bulkhead/repository-ssh
__repository_ssh_program: /usr/local/lib/bulkhead/repository-ssh
# Group of the accounts for SSH clients. Its members can start sessions.
__repository_ssh_group: repository-ssh
# Home directory of these accounts. It is read-only.
__repository_ssh_home: "{{ __repository_ssh_etc }}/home"
# Runs the program that looks up keys. It owns no files.
__repository_ssh_keys_user: repository-keys
# Time for the service to finish its short requests. Sessions are separate and continue.
__repository_ssh_drain_deadline_seconds: 15

__repository_ssh_pool: "{{ repository_ssh_pools | first }}"
__repository_ssh_unit: "{{ repository_ssh_application }}-{{ __repository_ssh_pool.name }}"
__repository_ssh_sockets: "/run/{{ __repository_ssh_unit }}"

# Settings of the host's programs.
__repository_ssh_settings:
  lookup_socket: "{{ __repository_ssh_sockets }}/lookup.sock"
  session_socket: "{{ __repository_ssh_sockets }}/session.sock"
  logins: "{{ repository_ssh_logins }}"
  places_directory: "/run/{{ __repository_ssh_unit }}-places"
  # With several volumes, each can use half of the sessions.
  places_per_volume: >-
    {{ __repository_ssh_pool.max_connections if __repository_ssh_pool.volumes < 2
       else [__repository_ssh_pool.max_connections // 2, 1] | max }}

# Settings of `release` for the service.
__repository_ssh_release_settings:
  ssh:
    - name: "{{ __repository_ssh_pool.name }}"
      start_deadline_seconds: "{{ repository_ssh_start_deadline_seconds }}"
      drain_deadline_seconds: "{{ __repository_ssh_drain_deadline_seconds }}"

# sshd must not reject clients by address, because all of them come from the load balancers. HAProxy limits connections
# to this number, and its health checks need a few more.
__repository_ssh_max_startups: >-
  {{ __repository_ssh_pool.max_connections * ([repository_ssh_load_balancers | length, 1] | max) + 16 }}

# A dry run on a host without this sshd.
__repository_ssh_bare: >-
  {{ ansible_check_mode and (__repository_ssh_install is changed or __repository_ssh_files is changed) }}
