---
# The ordinary project from a Git URL, with an ASGI pool, a long-running command and uploads that all servers share.
scenario:
  name: project
  test_sequence: [create, prepare, converge, verify, destroy]
