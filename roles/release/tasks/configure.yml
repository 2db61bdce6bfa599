---
# First, so that this converge's settings apply to the release that stays.
- name: End an unfinished switch
  ansible.builtin.command:
    cmd: /usr/local/lib/bulkhead/release{{ release_suffix }} settle
    removes: "{{ release_directory }}/rollout.json"
  tags: covered

- name: Write programs, settings, the environment and the sandbox
  bulkhead_files:
    files:
      - path:
          - /etc/bulkhead/release{{ release_suffix }}.d
          - /etc/systemd/system/{{ release_application }}-.service.d
          - /etc/systemd/system/nftables.service.d
        directory: true
        mode: "0755"
      - path:
          - /etc/{{ release_application }}
          - "{{ release_directory }}/releases"
        directory: true
        group: "{{ release_application }}"
        mode: "0750"
      - "{{ {'release': [], 'catch-up': 'Restart bulkhead-catch-up'} | node_programs(release_suffix) }}"
      - path: /etc/bulkhead/release-peers{{ release_suffix }}.json
        content: "{{ __release_peer_group | to_nice_json }}\n"
        mode: "0644"
        notify: Restart bulkhead-catch-up
      - path: /etc/systemd/system/bulkhead-catch-up{{ release_suffix }}.service
        template: bulkhead-catch-up.service.j2
        mode: "0644"
        notify: Restart bulkhead-catch-up
      # `release` starts the timer, and enables it while a switch is unfinished.
      - path: /etc/systemd/system/bulkhead-rollout{{ release_suffix }}.timer
        template: bulkhead-rollout.timer.j2
        mode: "0644"
        notify: Reload systemd
      - path: /etc/systemd/system/bulkhead-rollout{{ release_suffix }}.service
        template: bulkhead-rollout.service.j2
        mode: "0644"
        notify: Reload systemd
      - path: /etc/bulkhead/egress{{ release_suffix }}.nft
        template: egress.nft.j2
        mode: "0644"
        notify: Reload bulkhead-egress
      - path: /etc/systemd/system/bulkhead-egress{{ release_suffix }}.service
        template: bulkhead-egress.service.j2
        mode: "0644"
        notify: Reload bulkhead-egress
      - path: /etc/systemd/system/nftables.service.d/bulkhead-egress{{ release_suffix }}.conf
        template: nftables.conf.j2
        mode: "0644"
        notify: Reload bulkhead-egress
      # One for all applications.
      - "{{ {'memory-use': 'Restart bulkhead-memory'} | node_programs }}"
      - path: /etc/systemd/system/bulkhead-memory.service
        template: bulkhead-memory.service.j2
        mode: "0644"
        notify: Restart bulkhead-memory
      # Settings of the release program.
      - path: /etc/bulkhead/release{{ release_suffix }}.json
        content: "{{ __release_settings | to_nice_json(sort_keys=true) }}\n"
        mode: "0644"
      # It has etcd's password. systemd reads it as root, for the units that name it.
      - path: /etc/{{ release_application }}/environment.direct
        template: environment.j2
        vars: {__release_settings_of: "{{ __release_direct_settings }}"}
        mode: "0600"
        secret: true
        notify: application settings changed
      - path: /etc/{{ release_application }}/environment
        template: environment.j2
        vars: {__release_settings_of: "{{ __release_common_settings }}"}
        group: "{{ release_application }}"
        mode: "0640"
        secret: true
        notify: application settings changed
      - path: /etc/{{ release_application }}/settings.json
        content: "{{ release_own_settings | to_nice_json(sort_keys=true) }}\n"
        mode: "0600"
        secret: true
      # Overrides written by deploys and rollbacks (bulkhead/node/release/settings.py).
      - path:
          - /etc/{{ release_application }}/settings.deployed.json
          - "{{ release_directory }}/current/settings.json"
        absent: true
        secret: true
        notify: application settings changed
      # A process may have read the CAs only once. As a file, their change survives an interrupted converge.
      - path: /etc/{{ release_application }}/cas.sha256
        content: "{{ __release_cluster_cas | map('trim') | sort | join | hash('sha256') }}\n"
        mode: "0644"
        notify: application settings changed
      - path: "{{ __release_trusted_file }}"
        content: "{{ release_trusted_certificates | map('trim') | join('\n') }}\n"
        when: "{{ release_trusted_certificates | length > 0 }}"
        mode: "0644"
        notify: Renew the system's trusted CAs
      - path: "{{ __release_trusted_file }}"
        absent: true
        when: "{{ release_trusted_certificates | length == 0 }}"
        notify: Renew the system's trusted CAs
      - path: /etc/tmpfiles.d/bulkhead-{{ release_application }}.conf
        template: tmpfiles.conf.j2
        mode: "0644"
      # systemd applies this to every unit whose name starts with the application's name.
      - path: /etc/systemd/system/{{ release_application }}-.service.d/sandbox.conf
        template: sandbox.conf.j2
        mode: "0644"
        notify: Reload systemd
  register: release_settings_written # read by playbooks/old_logins.yml

# The files are derived from those above, whose changes are reported there.
- name: Write the environment of each release
  ansible.builtin.command:
    cmd: /usr/local/lib/bulkhead/release{{ release_suffix }} settings
  changed_when: false # derived, see above
  tags: covered

# Before the services: systemd starts none of them while a writable directory is missing.
- name: Create the application's writable directories
  ansible.builtin.command:
    cmd: systemd-tmpfiles --create /etc/tmpfiles.d/bulkhead-{{ release_application }}.conf
  when: __release_created_paths | length > 0
  changed_when: false
  tags: covered

# Also covers `release ensure` in the roles that register services.
- name: Let later converges check the releases and the writable directories
  bulkhead_check:
    succeeds: >-
      /usr/local/lib/bulkhead/release{{ release_suffix }} verify
      {% for path in __release_created_paths %} && test -d {{ path | quote }}{% endfor %}
