---
# As Debian ships it, with what its owner would add: a login over the network, and a database in use.
- name: A database that Bulkhead did not build
  hosts: old1
  gather_facts: false
  tasks:
    - name: Install PostgreSQL 15
      bulkhead_packages:
        name: [postgresql-15, python3-psycopg2]

    - name: Let the network log in
      ansible.builtin.copy:
        content: "{{ item.content }}"
        dest: /etc/postgresql/15/main/{{ item.file }}
        owner: postgres
        group: postgres
        mode: "0640"
      loop:
        - file: conf.d/network.conf
          content: |
            listen_addresses = '*'
        - file: pg_hba.conf
          content: |
            local all all peer
            hostssl all all {{ lab_network }} scram-sha-256
      loop_control:
        label: "{{ item.file }}"

    - name: Restart PostgreSQL
      ansible.builtin.systemd_service:
        name: postgresql@15-main.service
        state: restarted

    - name: Copy the old database's schema and rows
      ansible.builtin.copy:
        src: files/shop.sql
        dest: /var/lib/postgresql/shop.sql
        owner: postgres
        group: postgres
        mode: "0600"

    - name: Copy the program that numbers rows
      ansible.builtin.copy:
        src: files/number-rows
        dest: /usr/local/bin/number-rows
        owner: root
        group: root
        mode: "0755"

    # Standard input: a password on a command line would be in the list of processes.
    - name: Make the database, its application's role and an administrator
      ansible.builtin.command:
        cmd: psql --no-psqlrc --quiet --set ON_ERROR_STOP=1 --file -
        stdin: |
          CREATE ROLE shop LOGIN PASSWORD '{{ old_password }}';
          CREATE ROLE mover SUPERUSER LOGIN PASSWORD '{{ old_password }}';
          CREATE DATABASE shop OWNER shop;
          \connect shop
          \i /var/lib/postgresql/shop.sql
        chdir: /
      become: true
      become_user: postgres
      changed_when: true
      no_log: true
      vars:
        old_password: >-
          {{ lookup('ansible.builtin.password', lab_state ~ '/old_password', length=24,
                    chars=['ascii_letters', 'digits']) }}
