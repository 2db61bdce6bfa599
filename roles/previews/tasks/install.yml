---
# Roles postgres and valkey enable their own services, if the host has those tiers.
- name: Keep the packages from starting servers of their own
  bulkhead_files:
    files:
      - path: [/etc/postgresql-common, /etc/systemd/system-preset, "{{ __previews_state }}"]
        directory: true
        mode: "0755"
      - path: /etc/postgresql-common/createcluster.conf
        content: "create_main_cluster = false\n"
        mode: "0644"
      - path: /etc/systemd/system-preset/10-bulkhead-previews.preset
        content: "disable valkey-server.service\n"
        mode: "0644"

- name: Install the servers of previews
  bulkhead_packages:
    name: >-
      {{ ['e2fsprogs', 'openssl', 'postgresql-' ~ __previews_postgres_version]
         + (['valkey-server'] if previews_settings.has_cache else [])
         + [{'extensions': previews_extensions}]
           | extension_packages(__previews_postgres_version, postgres_extension_packages | default({})) }}
    policy_rc_d: 101

- name: Create the users of the slots, their databases and their front end
  ansible.builtin.user:
    name: "{{ item }}"
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin
  loop: >-
    {{ previews_settings.users | default([]) | map(attribute='name')
       + ['bulkhead-preview-db', 'bulkhead-preview-front'] }}

# A branch's build could otherwise change the caches from which production is built.
- name: Set up a builder for previews
  ansible.builtin.include_role:
    name: builder
  vars:
    builder_application: "{{ previews_settings.application }}"
    builder_suffix: -_preview
    builder_user: "{{ __previews_builder.user }}"
    builder_directory: "{{ __previews_builder.directory }}"
    builder_releases_directory: "{{ __previews_builder.releases }}"
    builder_packages: "{{ previews_packages }}"
    builder_shares_host: false
    builder_is_shared: true
    builder_memory_percent: 33
    builder_disk_megabytes_per_second: 100
