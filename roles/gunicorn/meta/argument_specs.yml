---
argument_specs:
  main:
    short_description: The application's Gunicorn pools, each with one socket for all releases.
    description:
      - Each pool has a systemd socket and a template service with one instance per release. A new release starts beside
        the old one on the same socket, and takes requests when the deploy opens its gate.
      - In front of the sockets, nginx (request-buffer.service) accepts the load balancers' connections and buffers slow
        clients. HAProxy (request-queue.service) passes on as many requests as there are threads.
      - The role does not install releases. `bulkhead deploy` does. The role keeps the current release running.
    options:
      gunicorn_suffix:
        type: str
        default: ""
        description: For an additional application, `-NAME`. It ends the names of its files, units and programs.
      gunicorn_application:
        type: str
        required: true
        description: Name of the application, its system user and directory, and prefix of units.
      gunicorn_wsgi:
        type: str
        default: ""
        description: WSGI application for pools with `wsgi`, as `module:callable`.
      gunicorn_asgi:
        type: str
        default: ""
        description: ASGI application for pools with `asgi`, as `module:callable`.
      gunicorn_listen_address:
        type: str
        required: true
        description: Internal address on which the pools listen.
      gunicorn_pools:
        type: list
        elements: dict
        required: true
        description: The pools, each with its own processes, limits and port.
        options:
          name:
            type: str
            required: true
            description: The pool's name.
          interface:
            type: str
            choices: [wsgi, asgi]
            default: wsgi
            description: Which application the pool runs.
          port:
            type: int
            required: true
            description: Port of the pool.
          workers:
            type: int
            required: true
            description: Gunicorn processes.
          threads:
            type: int
            required: true
            description: >-
              Concurrent requests per process. One extra thread handles health checks. Each can use a database
              connection. In a pool with `asgi`, websockets and event streams count only until they have started.
          timeout_seconds:
            type: int
            required: true
            description: A request that sends nothing for this long is aborted, and the client gets 504.
          queue_timeout_seconds:
            type: int
            default: 10
            description: A request waits this long for a free thread, then the client gets 503.
          drain_deadline_seconds:
            type: int
            required: true
            description: Time for an instance to finish its requests when it stops.
          memory_megabytes:
            type: int
            required: true
            description: Memory limit of one instance (systemd MemoryMax).
          buffered:
            type: bool
            default: true
            description: >-
              Whether requests and responses are buffered for slow clients. Set `false` for pools that stream.
          buffer_chunked:
            type: bool
            default: true
            description: Whether a WSGI pool that streams still buffers request bodies without a Content-Length.
          max_body_megabytes:
            type: int
            default: 0
            description: Largest request body. With 0, a buffered body can be as large as the buffer's file system.
      gunicorn_static:
        type: dict
        default: {}
        description: Static files of releases, with long cache times for names with a digest.
        options:
          url:
            type: str
            description: URL prefix, with a leading and a trailing slash.
          directory:
            type: str
            description: Directory in the release.
      gunicorn_media:
        type: dict
        default: {}
        description: Uploaded files.
        options:
          url:
            type: str
            description: Public URL prefix, with a leading and a trailing slash. Without it, the files are private.
          max_age_seconds:
            type: int
            default: 0
            description: Time for which browsers and CDNs may cache published files.
          internal_url:
            type: str
            default: /protected/
            description: Path prefix in the application's X-Accel-Redirect headers, with a leading and a trailing slash.
          internal_directory:
            type: str
            description: Directory of the files behind `internal_url`, if it is not `directory`.
          directory:
            type: str
            description: Directory on the host. The application's group can read it.
          trusted:
            type: bool
            default: false
            description: Whether uploaded HTML, SVG and scripts may run in the site's origin.
      gunicorn_directory:
        type: str
        default: "/srv/{{ gunicorn_application }}"
        description: Directory of releases.
      gunicorn_ready_path:
        type: str
        default: /readyz?strict=1
        description: >-
          Path for the readiness check on an instance's private socket. It takes requests after a 200. Empty to accept
          any page at `/`.
      gunicorn_check_host:
        type: str
        default: localhost
        description: Host header of the readiness check. The application must accept it.
      gunicorn_start_deadline_seconds:
        type: int
        default: 120
        description: Time for a new release to become ready. On timeout, the old release keeps running.
      gunicorn_trusted_proxies:
        type: list
        elements: str
        default: []
        description: Addresses of the load balancers. The client's address is taken from their X-Forwarded-For.
      gunicorn_backlog:
        type: int
        default: 1024
        description: Connections that can wait in the kernel while all threads are busy.
      gunicorn_tasks_max:
        type: int
        default: 256
        description: Limit on the processes and threads of one instance, including those that the application starts.
      gunicorn_open_files_max:
        type: int
        default: 8192
        description: Limit of open files and connections per process.
      gunicorn_stored_max_megabytes:
        type: int
        default: 0
        description: >-
          Disk space in `/var/lib/request-buffer` for uploads in progress, and the same again for responses buffered for
          slow clients. 0 for a quarter of the file system.
      gunicorn_open_streams_max:
        type: int
        default: 2000
        description: Maximum open websockets and event streams in one pool with `asgi`. Any more get 503.
      gunicorn_certificate_file:
        type: str
        default: /etc/bulkhead/pki/node.crt
        description: The host's certificate.
      gunicorn_key_file:
        type: str
        default: /etc/bulkhead/pki/node.key
        description: The key of the certificate.
      gunicorn_ca_file:
        type: str
        default: /etc/bulkhead/pki/ca.crt
        description: CA that must have signed the certificates of clients.
      gunicorn_certificate_group:
        type: str
        default: bulkhead-pki
        description: Group that can read the key.
