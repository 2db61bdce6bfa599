---
# An example of a production environment, with addresses reserved for documentation (RFC 5737, RFC 3849). Replace every
# value. docs/your-own-hosts.md explains each step.
#
#   bulkhead --environment production secrets                generates group_vars/all/secrets.yml, encrypted
#   bulkhead --environment production check                  checks the inventory
#   bulkhead --environment production converge --dry-run     shows what would change
#   bulkhead --environment production converge               changes it
#
# The example has no secrets file, so that no one uses its passwords. Edit yours with `bulkhead secrets.edit`.
#
# ansible_host is a host's address for SSH, and node_address its address for the other hosts (default: ansible_host).
# node_memory_megabytes is the host's memory. Preflight compares it with the application's limits.
all:
  children:
    load_balancers:
      hosts:
        lb1: {ansible_host: 192.0.2.11, node_address: 198.51.100.11}
        lb2: {ansible_host: 192.0.2.12, node_address: 198.51.100.12}
      vars:
        node_memory_megabytes: 4096

    app_servers:
      hosts:
        app1: {ansible_host: 198.51.100.21}
        app2: {ansible_host: 198.51.100.22}
        app3: {ansible_host: 198.51.100.23}
      vars:
        node_memory_megabytes: 16384

    # Celery, with one worker for each queue. During a deploy, each queue needs its memory twice.
    workers:
      hosts:
        worker1: {ansible_host: 198.51.100.31}
        worker2: {ansible_host: 198.51.100.32}
      vars:
        node_memory_megabytes: 8192

    # An odd number: four hosts tolerate no more failures than three.
    databases:
      hosts:
        db1: {ansible_host: 198.51.100.41}
        db2: {ansible_host: 198.51.100.42}
        db3: {ansible_host: 198.51.100.43}
      vars:
        node_memory_megabytes: 32768

    # An odd number: in a network partition, the majority continues.
    brokers:
      hosts:
        mq1: {ansible_host: 198.51.100.51}
        mq2: {ansible_host: 198.51.100.52}
        mq3: {ansible_host: 198.51.100.53}
      vars:
        node_memory_megabytes: 8192

    # They prevent split-brain, by relaying who owns each address when the load balancers cannot reach each other.
    witnesses:
      children:
        databases: {}

    # It downloads the application's packages, and must run the Debian release of the application servers.
    builders:
      hosts:
        build1: {ansible_host: 198.51.100.61}
      vars:
        node_memory_megabytes: 4096

    # Optional: Prometheus and Alertmanager, on any hosts. One of them is enough.
    monitors:
      hosts:
        build1: {}
        mq3: {}
