---
# Three members, so that the primary can fail over by quorum; client1 is a host that pg_hba names, and the
# controller one that it does not.
scenario:
  name: postgres
  test_sequence: [create, prepare, converge, verify, destroy]
verifier:
  additional_files_or_dirs:
    - ../../../tests/infra/test_postgres.py
