---
# Hosts come from the environment (inventories/lab, inventories/production); this directory is what is true of
# every environment.
all:
  hosts: {}
