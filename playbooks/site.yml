---
# Converges the whole cluster, in the order of its dependencies. Safe to run at any time. For one tier, run its
# playbook, for example playbooks/databases.yml.

# First, to find mistakes in the inventory before any host changes.
- name: Preflight
  ansible.builtin.import_playbook: preflight.yml
  tags: preflight

# Names, logins and kernel settings, which every tier needs.
- name: Base
  ansible.builtin.import_playbook: base.yml

# Starts no service.
- name: Packages
  ansible.builtin.import_playbook: packages.yml

# Before any service listens, and so that the other hosts admit a new one before it joins. Optional.
- name: Firewall
  ansible.builtin.import_playbook: firewall.yml

# Before the tiers, which cannot reach each other with expired certificates.
- name: Certificates
  ansible.builtin.import_playbook: certificates.yml

# Before the application, which uses them, and the load balancers, which check them.
- name: Databases
  ansible.builtin.import_playbook: databases.yml

# Before the application, which publishes to them. Optional.
- name: Brokers
  ansible.builtin.import_playbook: brokers.yml

# After the databases, whose etcd elects the cache's primary. Before the application, which uses them. Optional.
- name: Caches
  ansible.builtin.import_playbook: caches.yml

# Before the application, whose key they must accept. Optional.
- name: Object stores
  ansible.builtin.import_playbook: object_stores.yml

# Before the hosts that mount their volumes. Optional.
- name: Filers
  ansible.builtin.import_playbook: filers.yml

# Needed for the first deploy.
- name: Builders
  ansible.builtin.import_playbook: builders.yml

# After the brokers, which they need to start. Before the application servers, which may send new kinds of tasks.
# Optional.
- name: Workers
  ansible.builtin.import_playbook: workers.yml

# Sockets and services of the pools. `bulkhead deploy` installs releases.
- name: Application servers
  ansible.builtin.import_playbook: app_servers.yml

# After the hosts that have the volumes. Optional.
- name: Volume backups
  ansible.builtin.import_playbook: volume_backups.yml

# Before the load balancers, which release their addresses if they reach no witness. Optional.
- name: Witnesses
  ansible.builtin.import_playbook: witnesses.yml

# After all services that they forward to.
- name: Load balancers
  ansible.builtin.import_playbook: load_balancers.yml

# After the tiers, which issue most hosts' certificates. Optional.
- name: Journals
  ansible.builtin.import_playbook: journals.yml

# After everything that they scrape, so that a new cluster raises no alerts. Optional.
- name: Monitors
  ansible.builtin.import_playbook: monitors.yml

# Every host has the new logins now.
- name: Old logins
  ansible.builtin.import_playbook: old_logins.yml

# Last, because now no load balancer uses the removed pools.
- name: Retired pools
  ansible.builtin.import_playbook: retired_pools.yml
