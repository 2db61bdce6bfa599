---
# worker1 has volume1, as a file system that the operator mounts, and nfs1 has the disk of volume2. backup1 stores the
# backups.
scenario:
  name: volume_backups
  test_sequence: [create, converge, verify, destroy]
