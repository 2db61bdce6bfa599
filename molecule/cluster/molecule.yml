---
# The lab on a separate network, with every tier and a release of examples/forge. Tests the loss of its parts.
scenario:
  name: cluster
  # check: a dry run must also be accurate on hosts that were never converged.
  test_sequence: [create, check, converge, idempotence, verify, destroy]
  check_sequence: [check]
verifier:
  env:
    # `make prove` builds the hosts under `linear`, which skips no plays. The tests need the default strategy.
    ANSIBLE_STRATEGY: mitogen_linear
  additional_files_or_dirs:
    - ../../../tests/infra
