---
firewall_open_ports:
  - {port: 8080-8081, group: app_servers}
  - {port: 8090, sources: [app_servers]}

# Not the default, 9999.
haproxy_runtime_port: 9998

application:
  name: shop
  source: shop  # never deployed
  wsgi: shop.wsgi:application
  pools:
    web: {port: 8001}
    git: {kind: tcp, port: 8002, listen_port: 2222, max_connections: 10, server_timeout_seconds: 60,
          drain_deadline_seconds: 60}
