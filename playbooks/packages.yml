---
# Installs the main packages of all of a host's tiers in one transaction, which is faster than one for each role. Roles
# still install whatever is missing, so each works without this play.
- name: Packages
  hosts: databases:brokers:builders:app_servers:load_balancers
  gather_facts: false
  vars:
    independent_hosts: true
    __packages_by_tier:
      databases:
        names:
          [etcd-server, etcd-client, postgresql-17, patroni, python3-etcd, python3-pip, python3-psycopg2, python3-venv]
        units: [etcd.service, patroni.service]
      backups:
        names: [pgbackrest]
        units: [pgbackrest.service]
      brokers:
        names: [rabbitmq-server, python3-amqp, zstd]
        units: [rabbitmq-server.service, epmd.service, epmd.socket]
      builders:
        names: [g++, gcc, git, libpq-dev, make, nftables, python3-dev, python3-venv, zstd]
        units: []
      app_servers:
        names: [nginx, haproxy, libpq5, python3-amqp, python3-psycopg2, zstd]
        units: [nginx.service, haproxy.service]
      load_balancers:
        names: [haproxy]
        units: [haproxy.service]
    __packages_backs_up: >-
      {{ 'databases' in group_names and pgbackrest_key | length > 0
         and pgbackrest_hosts | length + pgbackrest_s3 | length > 0 }}
    __packages_tiers: >-
      {{ (group_names | reject('eq', 'backups') + (['backups'] if __packages_backs_up else []))
         | select('in', __packages_by_tier) | map('extract', __packages_by_tier) }}
  tasks:
    # In site.yml, the firewall is next, and would close the port of a repository that moves.
    - name: Check that the backups stay where they are
      ansible.builtin.include_role:
        name: pgbackrest
        tasks_from: location
      when: __packages_backs_up

    # A preset applies to new packages only. Each role enables its service when it has configured it.
    - name: Keep new services from starting at boot with Debian's configuration
      bulkhead_files:
        files:
          - path: /etc/systemd/system-preset
            directory: true
            mode: "0755"
          - path: /etc/systemd/system-preset/10-bulkhead-packages.preset
            content: |
              {% for unit in __packages_tiers | map(attribute='units') | flatten | unique %}
              disable {{ unit }}
              {% endfor %}
              # Managed by Ansible.
            mode: "0644"
          - path: /etc/postgresql-common
            directory: true
            mode: "0755"
            when: "{{ 'databases' in group_names }}"
          - path: /etc/postgresql-common/createcluster.conf
            content: "create_main_cluster = false\n"
            mode: "0644"
            when: "{{ 'databases' in group_names }}"

    - name: Install the packages of the host's tiers
      bulkhead_packages:
        name: >-
          {{ (__packages_tiers | map(attribute='names') | flatten
              + (['nftables'] if firewall_enabled | default(true) | bool else [])) | unique }}
        policy_rc_d: 101
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
