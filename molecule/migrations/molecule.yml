---
# The hosts of the scenario `defaults`, with each kind of migration under traffic.
scenario:
  name: migrations
  test_sequence: [create, converge, verify, destroy]
ansible:
  playbooks:
    converge: ../cluster/converge.yml
    create: ../defaults/create.yml
verifier:
  options:
    # Shows the counts of requests.
    capture: "no"
