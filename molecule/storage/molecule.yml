---
# Repositories end to end: one load balancer, two application hosts, a worker and two filers. Another host has the
# database, broker, builder and real clients. Nodes that need NFS have their own kernel.
scenario:
  name: storage
  test_sequence: [create, prepare, converge, verify, destroy]
verifier:
  additional_files_or_dirs:
    - ../../../tests/infra/test_nfs_server.py
    - ../../../tests/infra/test_nfs_client.py
    - ../../../tests/infra/test_repositories.py
