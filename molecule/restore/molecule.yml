---
# A cluster of three, and a host with its client and its backups. Tests recovery from a dropped table.
scenario:
  name: restore
