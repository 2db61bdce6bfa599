---
# Three brokers, so that a quorum survives the loss of one; client1 publishes and consumes, and knows all three.
scenario:
  name: rabbitmq
  test_sequence: [create, prepare, converge, verify, destroy]
verifier:
  additional_files_or_dirs:
    - ../../../tests/infra/test_rabbitmq.py
