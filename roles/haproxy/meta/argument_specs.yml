---
argument_specs:
  main:
    short_description: HAProxy as one of a pair of load balancers
    description:
      - >-
        Serves the application's pools with TLS and HTTP/2. Internally it serves PostgreSQL's primary and replicas, the
        brokers and the cache's primary.
      - >-
        Drain marks and kill switches belong to operations. They survive reloads, restarts and the failure of a load
        balancer, and this role never changes them.
    options:
      haproxy_sites:
        type: list
        elements: dict
        default: []
        description: Additional applications, with the fields in templates/haproxy/sites.j2.
      haproxy_site_passwords:
        type: dict
        no_log: true
        default: {}
        description: Passwords for the logins of haproxy_sites, by suffix.
      haproxy_node_name:
        type: str
        required: true
        description: This host's name in haproxy_load_balancers, in logs and for its peer.
      haproxy_node_address:
        type: str
        required: true
        description: Internal address for statistics, the read-only runtime API and the peer.
      haproxy_load_balancers:
        type: list
        elements: dict
        required: true
        description: All load balancers, including this one. They share stick tables and drain marks.
        options:
          name:
            type: str
            required: true
            description: Name in the host's certificate.
          address:
            type: str
            required: true
            description: Internal address.
      haproxy_public_addresses:
        type: list
        elements: str
        required: true
        description: >-
          Addresses for clients, IPv4 or IPv6: all virtual ones, or 0.0.0.0 and :: for the host's own.
      haproxy_health_path:
        type: str
        default: ""
        description: >-
          Path on ports 80 and 443 that returns 200, or 503 while this load balancer is drained or has no server.
          Empty for none.
      haproxy_internal_addresses:
        type: list
        elements: str
        default: []
        description: Virtual or loopback addresses for the application's connections to PostgreSQL and the brokers.
      haproxy_pools:
        type: list
        elements: dict
        required: true
        description: The application's pools, from the filter haproxy_pools.
        options:
          name:
            type: str
            required: true
            description: Name of the pool. Its backend is pool_NAME.
          kind:
            type: str
            choices: [http, tcp]
            required: true
            description: Requests routed by host, path and header, or TCP connections passed on unchanged.
          listen_port:
            type: int
            description: Port on the public addresses, for kind tcp.
          routes:
            type: list
            elements: dict
            required: true
            description: Requests for this pool, for kind http. The most specific route wins.
          check_path:
            type: str
            required: true
            description: >-
              A server is in service while this path returns 2xx, for kind http. Empty to accept any page at `/`.
          max_connections:
            type: int
            required: true
            description: Maximum connections from one load balancer to one server. Any more wait in the queue.
          server_timeout_seconds:
            type: int
            required: true
            description: HAProxy aborts a request if the server sends nothing for this long.
          queue_timeout_seconds:
            type: int
            required: true
            description: A request waits this long for a free server, then the client gets 503.
          drain_deadline_seconds:
            type: int
            required: true
            description: Time for a drained server to finish. Old HAProxy workers run longer than the longest of these.
          ssh:
            type: bool
            default: false
            description: Whether the servers are sshd, for kind tcp. Adds limits per client and a protocol check.
          servers:
            type: list
            elements: dict
            required: true
            description: The servers, each with name, address and port.
      haproxy_check_host:
        type: str
        required: true
        description: Host header of health checks. The application must accept it.
      haproxy_threads:
        type: int
        default: 0
        description: Threads of HAProxy. 0 means one per core.
      haproxy_check_interval_seconds:
        type: int
        default: 2
        description: Interval of health checks. Two failures take a server out of service, two successes bring it back.
      haproxy_check_timeout_seconds:
        type: int
        default: 2
        description: A check that takes longer fails.
      haproxy_page_check_timeout_seconds:
        type: int
        default: 10
        description: The same for applications without a health check path. Their checks request `/`.
      haproxy_checks_per_second:
        type: int
        default: 200
        description: >-
          Limit for the health checks of all pools together. Above it their interval grows, up to 50 s, and a request's
          failed connection counts as a failed check.
      haproxy_slow_start_seconds:
        type: int
        default: 10
        description: Time until a returning server gets its full share of requests, so that its caches can fill.
      haproxy_failover_hold_seconds:
        type: int
        default: 45
        description: Requests wait for a new database primary until this long after the old one's loss. 0 to 55.
      haproxy_failover_hold_requests:
        type: int
        default: 1000
        description: Requests that may wait for a primary on each load balancer. Further ones reach the application.
      haproxy_failover_holds_reads:
        type: bool
        default: false
        description: Whether GET, HEAD and OPTIONS requests also wait for a primary.
      haproxy_uses_cache:
        type: bool
        default: false
        description: Whether pages need the cache. If reads wait for the database, requests then wait for it too.
      haproxy_health_check_paths:
        type: list
        elements: str
        default: []
        description: The application's health check paths, which never wait for a primary.
      haproxy_memory_megabytes:
        type: int
        required: true
        description: Memory limit of one HAProxy process. It determines the connection limits.
      haproxy_postgres_servers:
        type: list
        elements: dict
        default: []
        description: PostgreSQL's members. Without them there is no PostgreSQL front end.
        options:
          name:
            type: str
            required: true
            description: Name in the host's certificate.
          address:
            type: str
            required: true
            description: Internal address.
      haproxy_postgres_port:
        type: int
        default: 5432
        description: PostgreSQL's port on its members.
      haproxy_postgres_roles:
        type: list
        elements: dict
        default:
          - {name: primary, port: 5432, check_path: /primary}
          - {name: replica, port: 5433, check_path: "/quorum?lag=2GB"}
        description: >-
          Front ends on the internal addresses, each with the path on which Patroni confirms a member's role.
      haproxy_pgbouncer_port:
        type: int
        default: 0
        description: >-
          PgBouncer's port on the members, or 0 for none. If set, each PostgreSQL role has a second port, 1000 higher,
          that routes to it.
      haproxy_rabbitmq_servers:
        type: list
        elements: dict
        default: []
        description: The brokers. Without them there is no AMQP front end.
        options:
          name:
            type: str
            required: true
            description: Name in the host's certificate, which also contains the internal addresses.
          address:
            type: str
            required: true
            description: Internal address.
      haproxy_rabbitmq_port:
        type: int
        default: 5671
        description: Port of AMQP with TLS, on the internal addresses and the brokers.
      haproxy_valkey_servers:
        type: list
        elements: dict
        default: []
        description: The cache's members. Without them there is no front end for the cache.
        options:
          name:
            type: str
            required: true
            description: Name in the host's certificate, which also contains the internal addresses.
          address:
            type: str
            required: true
            description: Internal address.
      haproxy_valkey_port:
        type: int
        default: 6379
        description: Port of Valkey with TLS, on the internal addresses and the members.
      haproxy_hsts_seconds:
        type: int
        default: 300
        description: >-
          Time for which browsers use only HTTPS, unless the application sends its own HSTS header. 0 sends none.
      haproxy_public_names:
        type: list
        elements: str
        default: []
        description: Names of the first application, which take precedence over another one's wildcard.
      haproxy_redirected_names:
        type: list
        elements: str
        default: []
        description: Names that redirect to haproxy_check_host, unless a route has them.
      haproxy_site_login:
        type: dict
        default: {}
        description: The `user` of a login in front of the site, and the `open_paths` that need none.
      haproxy_site_password:
        type: str
        default: ""
        no_log: true
        description: The password of that user.
      haproxy_maintenance_file:
        type: str
        default: ""
        description: HTML file in the project, which maintenance mode shows.
      haproxy_previews:
        type: dict
        default: {}
        description: The C(domain) of previews, and their C(host) with its C(address) and C(port).
      haproxy_uploads_servers:
        type: list
        elements: dict
        default: []
        description: The object store's members, each with C(name) and C(address).
      haproxy_uploads:
        type: dict
        default: {}
        description: How browsers get files from the object store, from the filter C(media_files).
      haproxy_pki_directory:
        type: path
        default: /etc/bulkhead/pki
        description: Directory with ca.crt, node.crt and node.key of this host.
      haproxy_fallback_certificate:
        type: str
        default: ""
        description: Certificate file for visitors, without ACME and haproxy_certificates. Empty for the host's own.
      haproxy_certificates:
        type: list
        elements: dict
        default: []
        description: Certificates for the public addresses. The first is the default for unknown names.
        options:
          name:
            type: str
            required: true
            description: File name on the host, without its extension.
          certificate:
            type: str
            required: true
            description: Certificate in PEM format, followed by its chain.
          key:
            type: str
            required: true
            description: Private key in PEM format, without a passphrase.
      haproxy_acme:
        type: dict
        default: {}
        description: >-
          The `directory` of role acme. For HTTP-01, also the `thumbprint` of the account key and the name of the
          `environment`.
      haproxy_rate_limit_requests:
        type: int
        default: 1000
        description: Maximum requests per client address (IPv6 /64) in the window. Any more get 429.
      haproxy_rate_limit_window_seconds:
        type: int
        default: 10
        description: Length of the sliding window.
      haproxy_rate_limit_exempt:
        type: list
        elements: str
        default: []
        description: Addresses and networks that are exempt from the limits.
      haproxy_ssh_client_connections:
        type: int
        default: 32
        description: Maximum open SSH connections per client address (IPv6 /64). Any more are closed.
      haproxy_ssh_rate_limit_connections:
        type: int
        default: 240
        description: Maximum new SSH connections per client address in the window. Any more are closed.
      haproxy_ssh_rate_limit_window_seconds:
        type: int
        default: 60
        description: Length of that sliding window.
      haproxy_trusted_proxies:
        type: list
        elements: str
        default: []
        description: >-
          Addresses and networks of a CDN or another proxy, which are trusted to send the client's address in a header.
      haproxy_client_address_header:
        type: str
        default: X-Forwarded-For
        description: Header in which trusted proxies send the client's address. The last address in it is used.
      haproxy_file_urls:
        type: list
        elements: str
        default: []
        description: URL paths of static files and uploads. Their requests do not count as a server's load.
      haproxy_proxy_protocol_sources:
        type: list
        elements: str
        default: []
        description: >-
          Addresses and networks that send the PROXY protocol to public front ends. They must send it, and no others
          can.
      haproxy_repository_pattern:
        type: str
        default: ^/(?:(?:api/)?repositories|git|hg)/([^/]+/[^/]+?)(?:[.]git)?(?:/.*)?$
        description: Regular expression for paths. Its first group is the repository for the kill switch.
      haproxy_site_name:
        type: str
        default: This site
        description: Name of the site on the error pages.
      haproxy_error_pages:
        type: list
        elements: dict
        default:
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
        description: HAProxy's own error pages, by status. 503 is for a full or slow queue.
        options: &page
          status:
            type: int
            required: true
            description: HTTP status.
          title:
            type: str
            required: true
            description: Heading of the page, without single quotes.
          text:
            type: str
            required: true
            description: Text below the heading, without single quotes.
      haproxy_maintenance_page:
        type: dict
        default:
          status: 503
          title: Down for maintenance
          text: We are working on it and will be back shortly.
        description: Page for requests to a pool without servers.
        options: *page
      haproxy_blocked_page:
        type: dict
        default:
          status: 503
          title: This part is switched off
          text: We switched it off for now to protect the rest of the site. Please try again later.
        description: Page for requests that a kill switch blocks with 503.
        options: *page
      haproxy_stats_password:
        type: str
        required: true
        description: Password for the statistics page and metrics, without spaces or single quotes.
      haproxy_stats_user:
        type: str
        default: operator
        description: The user with that password.
      haproxy_stats_previous_logins:
        type: list
        elements: dict
        default: []
        description: Logins from before a rotation that are still valid.
        options:
          name:
            type: str
            required: true
            description: The user.
          password:
            type: str
            required: true
            no_log: true
            description: Its password, without spaces or single quotes.
      haproxy_statistics_port:
        type: int
        default: 8404
        description: Port of the statistics page and Prometheus metrics on haproxy_node_address, with TLS.
      haproxy_alive_port:
        type: int
        default: 8405
        description: Port on 127.0.0.1 where /alive returns 200 while this HAProxy is running.
      haproxy_runtime_port:
        type: int
        default: 9999
        description: Port of the read-only runtime API on haproxy_node_address, for clients with a host certificate.
      haproxy_peers_port:
        type: int
        default: 10000
        description: Port for sharing stick tables, on haproxy_node_address.
      haproxy_template:
        type: str
        default: "{{ role_path }}/../../templates/haproxy/haproxy.cfg.j2"
        description: Template of the configuration. Other templates are in the same directory.
      haproxy_directory:
        type: path
        default: /etc/haproxy
        description: Directory of configuration, maps, pages and certificates.
