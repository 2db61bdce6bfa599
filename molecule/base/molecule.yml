---
# Two hosts, to test that each resolves the other's name.
scenario:
  name: base
verifier:
  additional_files_or_dirs:
    - ../../../tests/infra/test_base.py
