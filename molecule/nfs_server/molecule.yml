---
# One filer and a host that may mount from it, each with its own kernel.
scenario:
  name: nfs_server
