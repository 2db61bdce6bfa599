---
# Includes what most Python packages without wheels need: a compiler and PostgreSQL's headers. The builds' units need
# dbus (systemd-run --pipe) and nftables.
- name: Install build dependencies
  bulkhead_packages:
    name: >-
      {{ ['ca-certificates', 'g++', 'gcc', 'git', 'libpq-dev', 'make', 'python3', 'python3-dev', 'python3-venv', 'zstd']
         + ['dbus', 'nftables'] + builder_packages + builder_extra_packages }}

- name: Create the build user
  ansible.builtin.user:
    name: "{{ builder_user }}"
    system: true
    home: "{{ builder_directory }}"
    create_home: false
    shell: /usr/sbin/nologin

- name: Create the directories and install the build program
  bulkhead_files:
    files:
      # Otherwise it would be created as a parent, with the owner of the next entry. The build user could then replace
      # that entry with a link, and root would change the owner of its target.
      - path: /srv/{{ builder_application }}
        directory: true
        mode: "0755"
      - path:
          - "{{ builder_directory }}"
          - "{{ '/srv/' ~ builder_application ~ '/build' if builder_shares_host else builder_releases_directory }}"
        directory: true
        owner: "{{ builder_user }}"
        group: "{{ builder_user }}"
        mode: "{{ '0750' if builder_shares_host or builder_is_shared else '0755' }}"
      - "{{ ['build-release'] | node_programs }}"
      - path: /usr/local/lib/bulkhead/conda-requirements.txt
        source: conda-requirements.txt
        mode: "0644"
