---
# Must run before the installation, which would create a database cluster outside of Patroni.
- name: Keep the package from creating a database cluster
  bulkhead_files:
    files:
      - path: /etc/postgresql-common
        directory: true
        mode: "0755"
      - path: /etc/postgresql-common/createcluster.conf
        content: "create_main_cluster = false\n"
        mode: "0644"

- name: Install PostgreSQL and what Patroni needs
  bulkhead_packages:
    name:
      - postgresql-{{ __postgres_version }}
      - patroni # for its unit and its dependencies
      - python3-etcd # needed by Patroni's etcd3 client
      - python3-pip
      - python3-psycopg2
      - python3-venv
    policy_rc_d: 101
  register: __postgres_install

- name: Install the pinned Patroni release
  ansible.builtin.import_tasks: patroni.yml

# On all members, because any of them can become the primary.
- name: Install the packages of the databases' extensions
  bulkhead_packages:
    name: "{{ __postgres_extension_packages }}"
  when: __postgres_extension_packages | length > 0
  register: __postgres_extensions

- name: Let PostgreSQL and Patroni read the host's key
  ansible.builtin.user:
    name: postgres
    groups: "{{ pki_group }}"
    append: true
    create_home: false
    system: true
  notify: Restart PostgreSQL's members
