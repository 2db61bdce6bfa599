---
# One host with its own kernel. It mounts a data disk as a new host in AWS does.
scenario:
  name: cloud
