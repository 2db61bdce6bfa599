---
# Two load balancers, because they share tables and marks. Two back ends stand in for Gunicorn, Patroni and PostgreSQL,
# and fail on demand. There is no keepalived: prepare.yml gives lb1 the addresses.
scenario:
  name: haproxy
verifier:
  additional_files_or_dirs:
    - ../../../tests/infra/test_haproxy.py
