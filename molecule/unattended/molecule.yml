---
# The layout and the settings of `bulkhead new --hosts`, on small disks.
scenario:
  name: unattended
  test_sequence: [create, converge, idempotence, verify, destroy]
ansible:
  playbooks:
    converge: ../cluster/converge.yml
    create: create.yml
verifier:
  options:
    # Shows the counts of requests, and the time until a notification.
    capture: "no"
