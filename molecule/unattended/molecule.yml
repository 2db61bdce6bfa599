---
# The hosts of the scenario `defaults` with full disks, a dead host and certificates that are due.
scenario:
  name: unattended
  test_sequence: [create, converge, idempotence, verify, destroy]
ansible:
  playbooks:
    converge: ../cluster/converge.yml
    create: ../defaults/create.yml
verifier:
  options:
    # Shows the counts of requests, and the time until a notification.
    capture: "no"
