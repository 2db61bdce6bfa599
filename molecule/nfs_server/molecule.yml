---
# One filer and two hosts that may mount from it, each with its own kernel.
scenario:
  name: nfs_server
