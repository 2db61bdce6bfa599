---
# The layout of `bulkhead new --hosts`, on small disks. A scenario whose inventory is a link to this one uses the same
# hosts, and scripts/step starts it from their snapshot.
scenario:
  name: defaults
  test_sequence: [create, converge, idempotence, verify, destroy]
ansible:
  playbooks:
    converge: ../cluster/converge.yml
    create: create.yml
