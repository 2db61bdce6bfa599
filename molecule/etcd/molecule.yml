---
# Three members: the smallest cluster that survives the loss of one.
scenario:
  name: etcd
  test_sequence: [create, prepare, converge, verify, destroy]
verifier:
  additional_files_or_dirs:
    - ../../../tests/infra/test_etcd.py
