---
# Hosts come from the environment (inventories/lab, inventories/production); this directory is what is true of
# every environment.
all:
  hosts: {}
  # Optional groups. Ansible would warn about each play for a group that does not exist.
  children: {backups: {}, brokers: {}, caches: {}, filers: {}, witnesses: {}, workers: {}}
