---
# A directory of this machine, which lab/create.yml mounts on the hosts of the application.
volumes:
  - {id: volume1, quota_gigabytes: 20000, state: active}
