---
# Two load balancers and one witness. Three addresses as in the lab, one IPv6 address, and one in a second network.
scenario:
  name: keepalived
  test_sequence: [create, prepare, converge, verify, destroy]
verifier:
  additional_files_or_dirs:
    - ../../../tests/infra/test_keepalived.py
