---
# An application host, a filer, and a host that is listed as a second filer but serves nothing.
scenario:
  name: nfs_client
