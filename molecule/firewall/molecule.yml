---
# Two load balancers with a virtual IP, and an application server that is their witness. Echo servers stand in for the
# services. This machine is the client from outside.
scenario:
  name: firewall
  test_sequence: [create, prepare, converge, verify, destroy]
