---
# The hosts of the scenario `defaults`, with good and bad releases, a killed controller, a killed canary, and roles.
scenario:
  name: deploys
  test_sequence: [create, converge, verify, destroy]
ansible:
  playbooks:
    converge: ../cluster/converge.yml
    create: ../defaults/create.yml
verifier:
  options:
    # Shows the counts of requests.
    capture: "no"
