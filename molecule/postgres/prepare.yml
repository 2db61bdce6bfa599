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
        src: files/number-rows
        dest: /usr/local/bin/number-rows
        owner: root
        group: root
        mode: "0755"

- name: Prepare the members
  hosts: databases
  tasks:
    # Stands in for the role base: the tests need curl.
    - name: Install curl
      bulkhead_packages:
        name: curl
