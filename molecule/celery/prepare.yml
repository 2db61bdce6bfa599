---
# Stand-ins for tiers that have their own roles: Debian's default RabbitMQ and PostgreSQL, with TLS. The role pki runs
# first, because both need the host's certificate to start.
- name: Certificates for the stand-ins
  hosts: brokers:databases
  roles:
    - role: pki

- name: A plain RabbitMQ
  hosts: brokers
  tasks:
    - name: Install RabbitMQ
      bulkhead_packages:
        name: [rabbitmq-server, curl]

    - name: Let it read the node's key
      ansible.builtin.user:
        name: rabbitmq
        groups: [bulkhead-pki]
        append: true

    - name: Configure it
      ansible.builtin.copy:
        content: |
          listeners.tcp = none
          listeners.ssl.default = 5671
          ssl_options.cacertfile = /etc/bulkhead/pki/ca.crt
          ssl_options.certfile = /etc/bulkhead/pki/node.crt
          ssl_options.keyfile = /etc/bulkhead/pki/node.key
          ssl_options.verify = verify_none
        dest: /etc/rabbitmq/rabbitmq.conf
        mode: "0644"

    - name: Restart it
      ansible.builtin.systemd_service:
        name: rabbitmq-server
        state: restarted

    - name: Make the virtual host and the user
      ansible.builtin.command:
        argv: "{{ ['rabbitmqctl'] + item }}"
      loop:
        - [add_vhost, --default-queue-type=quorum, "{{ application.name }}"]
        - [add_user, "{{ application.name }}", "{{ rabbitmq_application_password }}"]
        - - set_permissions
          - --vhost={{ application.name }}
          - "{{ application.name }}"
          - "{{ permissions.configure }}"
          - "{{ permissions.write }}"
          - "{{ permissions.read }}"
      no_log: true
      changed_when: true
      vars:
        # The same permissions that the role rabbitmq grants.
        permissions: "{{ rabbitmq_users[0].permissions[0] }}"

- name: A plain PostgreSQL
  hosts: databases
  tasks:
    - name: Install PostgreSQL
      bulkhead_packages:
        name: [postgresql, python3-psycopg2, curl]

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

    - name: Let the workers in
      ansible.builtin.copy:
        content: |
          local   all all peer
          hostssl all all 198.18.18.0/24 scram-sha-256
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
