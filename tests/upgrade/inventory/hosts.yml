---
# The layout of `bulkhead new --hosts`, but no group says where the backups are.
all:
  hosts:
    host1: {ansible_host: 198.18.70.11}
    host2: {ansible_host: 198.18.70.12}
    host3: {ansible_host: 198.18.70.13}
  children:
    load_balancers: {hosts: {host1, host2, host3}}
    app_servers: {hosts: {host1, host2, host3}}
    databases: {hosts: {host1, host2, host3}}
    workers: {hosts: {host1, host2, host3}}
    brokers: {hosts: {host1, host2, host3}}
    object_stores: {hosts: {host1, host2, host3}}
    builders: {hosts: {host3, host2, host1}}
    monitors: {hosts: {host2, host3}}
  vars:
    lab_name: bulkhead-upgrade
    lab_network: 198.18.70.0/24
