---
# One application host and the builder. The builder also runs a plain HAProxy, to test how a load balancer handles
# keep-alive connections while a release is switched.
scenario:
  name: gunicorn
  test_sequence: [create, prepare, converge, verify, destroy]
