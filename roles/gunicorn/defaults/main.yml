---
# Inputs without a safe default, required in meta/argument_specs.yml: gunicorn_application, gunicorn_pools,
# gunicorn_listen_address.

# Entry points, as `module:callable`. Each pool uses the one of its interface.
gunicorn_wsgi: ""
gunicorn_asgi: ""

# Files that nginx serves without the application. Empty: none.
gunicorn_static: {}
gunicorn_media: {}

# Directory of releases, with the links `current` and `previous`.
gunicorn_directory: "/srv/{{ gunicorn_application }}"

# Readiness check on an instance's private socket before it takes requests. `strict` refuses a release that cannot reach
# its database, which the load balancers would accept.
# Empty: an instance is ready when it responds at `/` (bulkhead/node/application/health.py).
gunicorn_ready_path: /readyz?strict=1
# Host header of that check.
gunicorn_check_host: localhost

# Time for a new release to become ready. On timeout, the old release keeps running.
gunicorn_start_deadline_seconds: 120

# Addresses of the load balancers, whose X-Forwarded-For and X-Forwarded-Proto headers are trusted.
gunicorn_trusted_proxies: []

# Connections that can wait in the kernel while all threads are busy. More than the threads of any pool.
gunicorn_backlog: 1024

# Limit on the processes and threads of one instance, including those that the application starts (git, hg).
gunicorn_tasks_max: 256

gunicorn_open_files_max: 8192

# Disk space for uploads in progress, and the same again for responses buffered for slow clients. 0 means a quarter of
# the file system, because the application may store its own copy of each upload.
gunicorn_stored_max_megabytes: 0

# Streams are mostly idle. Each needs a connection in every proxy, and memory in the application.
gunicorn_open_streams_max: 2000

# The host's certificate, its key, and the CA for the certificates of clients (role pki).
gunicorn_certificate_file: /etc/bulkhead/pki/node.crt
gunicorn_key_file: /etc/bulkhead/pki/node.key
gunicorn_ca_file: /etc/bulkhead/pki/ca.crt

# Group that can read the key. Only the request queue is in it, not the application.
gunicorn_certificate_group: bulkhead-pki

# For an additional application, `-NAME`. It ends the names of its files, units and programs.
gunicorn_suffix: ""
