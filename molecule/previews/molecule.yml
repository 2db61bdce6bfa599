---
# The hosts of the scenario `defaults`, with previews of branches beside production.
scenario:
  name: previews
  test_sequence: [create, converge, verify, destroy]
ansible:
  playbooks:
    converge: ../cluster/converge.yml
    create: ../defaults/create.yml
verifier:
  options:
    # Shows the counts of requests.
    capture: "no"
