---
# One application host runs the forge, with repositories on its own disk. A second host has Debian's default PostgreSQL,
# the builder, the role's HAProxy and the real clients.
scenario:
  name: repository_ssh
  test_sequence: [create, prepare, converge, verify, destroy]
