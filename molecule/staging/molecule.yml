---
# Two environments of one project, each with its own keys and passwords. Tests `bulkhead db.copy`.
scenario:
  name: staging
  test_sequence: [create, prepare, converge, verify, destroy]
