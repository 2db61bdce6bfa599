---
# Stand-ins for tiers that have their own roles: Debian's default PostgreSQL with TLS, and a public address. The role
# pki runs first, because the database needs the host's certificate to start.
- name: Certificates for the stand-ins
  hosts: databases
  roles:
    - role: pki

- name: A plain PostgreSQL, the clients, and the address
  hosts: databases
  tasks:
    - name: Install PostgreSQL and the clients
      bulkhead_packages:
        name: [postgresql, python3-psycopg2, git, mercurial, openssh-client, curl]

    - name: Let it read the node's key
      ansible.builtin.user:
        name: postgres
        groups: [bulkhead-pki]
        append: true

    - name: Configure it
      ansible.builtin.copy:
        content: |
          listen_addresses = '*'
          ssl = on
          ssl_cert_file = '/etc/bulkhead/pki/node.crt'
          ssl_key_file = '/etc/bulkhead/pki/node.key'
        dest: /etc/postgresql/17/main/conf.d/bulkhead.conf
        mode: "0644"

    - name: Let the application in
      ansible.builtin.copy:
        content: |
          local   all all peer
          hostssl all all 198.18.20.0/24 scram-sha-256
        dest: /etc/postgresql/17/main/pg_hba.conf
        owner: postgres
        group: postgres
        mode: "0640"

    - name: Restart it
      ansible.builtin.systemd_service:
        name: postgresql@17-main
        state: restarted

    - name: Make the application's role
      ansible.builtin.command:
        cmd: psql --quiet --set=ON_ERROR_STOP=1
        stdin: "CREATE ROLE {{ application.name }} LOGIN PASSWORD '{{ postgres_application_password }}';"
      become: true
      become_user: postgres
      no_log: true
      changed_when: true

    - name: Make its database
      ansible.builtin.command:
        cmd: createdb --owner={{ application.name }} {{ application.name }}
      become: true
      become_user: postgres
      changed_when: true

    - name: Give it the address, which keepalived would give
      ansible.builtin.command:
        cmd: ip address replace 198.18.20.101/24 dev eth0
      changed_when: true
