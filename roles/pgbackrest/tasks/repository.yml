---
# A host that stores the backups. It needs no key: the members encrypt what they send.
- name: Install pgBackRest
  bulkhead_packages:
    name: pgbackrest
    policy_rc_d: 101
  register: __pgbackrest_install

- name: Let pgBackRest read the host's key
  ansible.builtin.user:
    name: postgres
    groups: "{{ pki_group }}"
    append: true
    create_home: false
    system: true
  notify: Restart the repository's server

- name: Configure the repository server
  bulkhead_files:
    files:
      - path: [/etc/pgbackrest, /etc/systemd/system/pgbackrest.service.d]
        directory: true
        mode: "0755"
      - path: "{{ pgbackrest_repository_directory }}"
        directory: true
        owner: postgres
        group: postgres
        mode: "0750"
      - path: "{{ __pgbackrest_server_settings }}"
        template: repository.conf.j2
        mode: "0644"
        notify: Restart the repository's server
      - path: /etc/systemd/system/pgbackrest.service.d/bulkhead.conf
        template: pgbackrest.service.j2
        mode: "0644"
        notify: Restart the repository's server
  register: __pgbackrest_server_files

- name: Start the repository server
  bulkhead_service:
    name: pgbackrest.service
    enabled: true
    state: started
    daemon_reload: "{{ __pgbackrest_server_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not ansible_check_mode or __pgbackrest_install is not changed
  register: __pgbackrest_server_start
