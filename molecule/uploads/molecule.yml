---
# Uploads move from one host's disk to the object store, which then loses hosts and disk space under load.
scenario:
  name: uploads
  test_sequence: [create, prepare, converge, verify, destroy]
verifier:
  options:
    # Each test continues with the cluster of the one before.
    exitfirst: true
    # Shows the latencies and the memory.
    capture: "no"
