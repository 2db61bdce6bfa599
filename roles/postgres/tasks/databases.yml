---
- name: Skip hosts other than the primary
  ansible.builtin.meta: end_role
  when: __postgres_bare or not __postgres_is_leader

# An owner that logs in under another name keeps its old password until logins.yml locks it.
- name: Create the owners of the databases
  community.postgresql.postgresql_user:
    login_unix_socket: /run/postgresql
    login_db: postgres
    name: "{{ item.owner }}"
  become: true
  become_user: postgres
  loop: "{{ postgres_databases }}"
  loop_control:
    label: "{{ item.owner }}"
  when: item.login | default(item.owner) != item.owner
  no_log: true
  tags: covered

# The standbys replicate them. The password is sent as a SCRAM verifier, so that no log contains it.
- name: Create the logins of the databases
  community.postgresql.postgresql_user:
    login_unix_socket: /run/postgresql
    login_db: postgres
    name: "{{ item.login | default(item.owner) }}"
    password: >-
      {{ item.password | scram_verifier(postgres_cluster_name ~ '/' ~ item.login | default(item.owner)) }}
    conn_limit: "{{ item.limit | default(item.connections) }}"
    role_attr_flags: LOGIN,NOSUPERUSER,NOCREATEDB,NOCREATEROLE,NOREPLICATION
  become: true
  become_user: postgres
  loop: "{{ postgres_databases }}"
  loop_control:
    label: "{{ item.owner }}"
  no_log: true
  diff: false
  tags: covered

- name: Make the other logins members of the owner
  community.postgresql.postgresql_membership:
    login_unix_socket: /run/postgresql
    login_db: postgres
    groups: ["{{ item.owner }}"]
    target_roles: ["{{ item.login }}"]
  become: true
  become_user: postgres
  loop: "{{ postgres_databases }}"
  loop_control:
    label: "{{ item.owner }}"
  when: item.login | default(item.owner) != item.owner
  no_log: true
  tags: covered

# Their sessions start with SET ROLE, so that new tables always belong to the owner.
- name: Let the other logins act as the owner
  community.postgresql.postgresql_user:
    login_unix_socket: /run/postgresql
    login_db: postgres
    name: "{{ item.login }}"
    configuration: {role: "{{ item.owner }}"}
  become: true
  become_user: postgres
  loop: "{{ postgres_databases }}"
  loop_control:
    label: "{{ item.owner }}"
  when: item.login | default(item.owner) != item.owner
  no_log: true
  tags: covered

- name: List the databases
  community.postgresql.postgresql_query:
    login_unix_socket: /run/postgresql
    login_db: postgres
    query: SELECT datname FROM pg_database
  become: true
  become_user: postgres
  register: __postgres_existing
  tags: covered

# The loop omits the passwords, so that this task needs no no_log. PostgreSQL cannot change a database's collation.
- name: Create the databases
  community.postgresql.postgresql_db:
    login_unix_socket: /run/postgresql
    name: "{{ item.key }}"
    owner: "{{ item.value }}"
    encoding: UTF8
    template: template0
    locale_provider: "{{ 'icu' if __postgres_sets_locale else omit }}"
    icu_locale: "{{ __postgres_collation if __postgres_sets_locale else omit }}"
  vars:
    __postgres_collation: >-
      {{ (postgres_databases | selectattr('name', '==', item.key) | first).collation | default('und') }}
    __postgres_sets_locale: >-
      {{ __postgres_collation != 'C' and {'datname': item.key} not in __postgres_existing.query_result }}
  become: true
  become_user: postgres
  loop: "{{ postgres_databases | items2dict(key_name='name', value_name='owner') | dict2items }}"
  loop_control:
    label: "{{ item.key }}"
  register: __postgres_databases
  tags: covered

# As the superuser, because most extensions need one. The application's migrations then find them. CASCADE also
# creates extensions that these need.
- name: Create the extensions
  community.postgresql.postgresql_ext:
    login_unix_socket: /run/postgresql
    login_db: "{{ item.database }}"
    name: "{{ item.name }}"
    cascade: true
  become: true
  become_user: postgres
  loop: "{{ postgres_databases | database_extensions }}"
  loop_control:
    label: "{{ item.name }} in {{ item.database }}"
  # In a dry run, the package or the database may not exist yet.
  when: not ansible_check_mode or __postgres_extensions is not changed and __postgres_databases is not changed
  tags: covered

- name: Let later converges check the extensions
  bulkhead_check:
    output_of: runuser -u postgres -- psql -XAt -c 'TABLE pg_extension ORDER BY 1' {{ item | quote }}
  loop: "{{ postgres_databases | database_extensions | map(attribute='database') | unique }}"
