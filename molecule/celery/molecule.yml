---
# Two worker hosts with the forge on them; one plain RabbitMQ; and one host that has PostgreSQL as Debian configures
# it, etcd with a single member, and the builder.
scenario:
  name: celery
  test_sequence: [create, prepare, converge, verify, destroy]
