---
firewall_open_ports:
  # So that tests/test_endpoints.py shows that the endpoints themselves refuse a host that is no monitor.
  - {port: 9090-9187, sources: [198.18.41.21]}
  # files/smtp_server.py
  - {port: 587, sources: [monitors], group: builders}
