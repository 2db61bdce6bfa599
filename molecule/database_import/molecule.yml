---
# A PostgreSQL 15 that Bulkhead did not build, on Debian 12, and a cluster that it moves to. old1 is also
# the application's host.
scenario:
  name: database_import
  test_sequence: [create, prepare, converge, verify, destroy]
