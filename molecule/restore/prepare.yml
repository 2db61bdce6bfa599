---
# A separate client on the host that pg_hba names. It has PostgreSQL's client library and none of the roles.
- name: Prepare
  hosts: app_servers
  tasks:
    - name: Install a PostgreSQL client
      bulkhead_packages:
        name: python3-psycopg2

    - name: Install the program that numbers rows
      ansible.builtin.copy:
        src: ../postgres/files/number-rows
        dest: /usr/local/bin/number-rows
        owner: root
        group: root
        mode: "0755"
