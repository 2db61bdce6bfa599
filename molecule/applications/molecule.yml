---
# Two applications on three hosts that run every tier.
scenario:
  name: applications
  test_sequence: [create, prepare, converge, verify, destroy]
verifier:
  options:
    # Each test continues where the previous one ended.
    exitfirst: true
    capture: "no"
