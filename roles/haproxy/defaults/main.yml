---
# Required, and set by inventories/shared/group_vars/load_balancers/haproxy.yml: haproxy_node_name,
# haproxy_node_address, haproxy_load_balancers, haproxy_public_addresses, haproxy_pools, haproxy_check_host,
# haproxy_memory_megabytes and haproxy_stats_password.

# Only load balancers that serve their own addresses need a health URL.
haproxy_health_path: ""

# PostgreSQL front ends need both addresses and servers.
haproxy_internal_addresses: []
haproxy_postgres_servers: []
haproxy_postgres_port: 5432
# PgBouncer's port on the same servers. If set, each PostgreSQL role has a second port, 1000 higher, that routes to it.
haproxy_pgbouncer_port: 0
# Patroni returns 200 on the path of a member's role. /replica would also accept a standby that stopped streaming.
# /quorum accepts only members of the quorum, here with a maximum lag.
haproxy_postgres_roles:
  - {name: primary, port: 5432, check_path: /primary}
  - {name: replica, port: 5433, check_path: "/quorum?lag=2GB"}
# A failover takes 20 to 30 s. After a longer outage, the application's own error page is the better response.
haproxy_failover_hold_seconds: 45
# They all reach the application at once afterwards, and its queues would reject more.
haproxy_failover_hold_requests: 1000
# An application may serve reads from the standbys or a cache.
haproxy_failover_holds_reads: false
haproxy_uses_cache: false
haproxy_health_check_paths: []

# The AMQP front end needs both addresses and brokers.
haproxy_rabbitmq_servers: []
haproxy_rabbitmq_port: 5671

# The cache's front end needs addresses and members.
haproxy_valkey_servers: []
haproxy_valkey_port: 6379

# Short, because browsers that remember it refuse a certificate that they do not trust. 0 sends no header.
haproxy_hsts_seconds: 300

haproxy_public_names: []
# By default, the site is public under all of its names.
haproxy_redirected_names: []
haproxy_site_login: {}
haproxy_site_password: ""
# Without a file, maintenance mode shows haproxy_maintenance_page.
haproxy_maintenance_file: ""

# Names below its `domain` go to its `host`, at `address` and `port`.
haproxy_previews: {}

# The object store's front end needs members. Browsers reach it only if the application's uploads are there.
haproxy_uploads_servers: []
haproxy_uploads: {}

# Certificates for the public addresses. Without any, HAProxy uses the host's certificate.
haproxy_certificates: []
# Also serves the certificates of role acme, each for its own name.
haproxy_acme: {}
haproxy_pki_directory: /etc/bulkhead/pki
haproxy_fallback_certificate: ""

# 0 means one per core. If other programs keep the cores busy, one thread is faster, because threads wait for each
# other.
haproxy_threads: 0

# Two failed checks take a server out of service: after 2 to 4 seconds if it refuses connections, and after 6 to 8 if
# the host does not respond.
haproxy_check_interval_seconds: 2
haproxy_check_timeout_seconds: 2
# The same for pools without a health check path, whose checks request `/`. That page can be slow on a healthy server.
haproxy_page_check_timeout_seconds: 10
# Each check is a TLS handshake, which takes over a millisecond of CPU time.
haproxy_checks_per_second: 200
# Time for a new Gunicorn worker to fill its caches before it gets its full share of requests.
haproxy_slow_start_seconds: 10

# 100 requests per second for ten seconds. People and clones stay far below this.
haproxy_rate_limit_requests: 1000
haproxy_rate_limit_window_seconds: 10
# Addresses that are exempt from the limits on requests and SSH connections.
haproxy_rate_limit_exempt: []

# Open and new SSH connections per client address. A build server that fetches every second stays below these limits.
haproxy_ssh_client_connections: 32
haproxy_ssh_rate_limit_connections: 240
haproxy_ssh_rate_limit_window_seconds: 60

# Upstreams that send the PROXY protocol to this host. It is not accepted from others.
haproxy_proxy_protocol_sources: []

# Networks of a CDN or another proxy, and the header in which it sends the client's address.
haproxy_trusted_proxies: []
haproxy_client_address_header: X-Forwarded-For

# URL paths of static files and uploads, which need no thread of the application.
haproxy_file_urls: []

# Group 1 is the key in the kill-switch map of repositories.
haproxy_repository_pattern: ^/(?:(?:api/)?repositories|git|hg)/([^/]+/[^/]+?)(?:[.]git)?(?:/.*)?$

# Name of the site on the error pages.
haproxy_site_name: This site
# HAProxy's own error pages. Texts must not contain single quotes, which delimit them in HAProxy's configuration.
haproxy_error_pages:
  - status: 400
    title: The request could not be understood
    text: Your browser or program sent an invalid request.
  - status: 403
    title: This is not allowed
    text: You do not have access to this page.
  - status: 404
    title: Page not found
    text: This site has no page with this address.
  - status: 408
    title: The request took too long
    text: It did not arrive in time. Please try again.
  - status: 413
    title: The request is too large
    text: It is larger than this site accepts.
  - status: 429
    title: Too many requests
    text: You are sending requests too fast. Please wait a moment.
  - status: 500
    title: Something went wrong
    text: This is our fault. Please try again.
  - status: 502
    title: The response was interrupted
    text: This is our fault. Please try again.
  - status: 503
    title: Too busy at the moment
    text: The site is very busy. Please try again in a moment.
  - status: 504
    title: The response took too long
    text: This is our fault. Please try again.
haproxy_maintenance_page:
  status: 503
  title: Down for maintenance
  text: We are working on it and will be back shortly.
haproxy_blocked_page:
  status: 503
  title: This part is switched off
  text: We switched it off for now to protect the rest of the site. Please try again later.

haproxy_statistics_port: 8404
haproxy_alive_port: 8405
haproxy_runtime_port: 9999
haproxy_peers_port: 10000

# HAProxy's configuration templates are in the top-level templates/haproxy.
haproxy_template: "{{ role_path }}/../../templates/haproxy/haproxy.cfg.j2"
haproxy_directory: /etc/haproxy

# The login for the statistics page and metrics. After a rotation, monitoring needs the previous ones for a while.
haproxy_stats_user: operator
haproxy_stats_previous_logins: []

# Passwords for the logins of haproxy_sites, by suffix.
haproxy_site_passwords: {}

# Additional applications, with the fields in templates/haproxy/sites.j2.
haproxy_sites: []
