---
environment_name: filer_pair
internal_network: 198.18.61.0/24
virtual_addresses: []
public_names: [forge.example]
release_store: .molecule/filer_pair/releases

# Four kernels share two cores with all the rest.
base_journal_megabytes: 100
gunicorn_start_deadline_seconds: 180
celery_start_deadline_seconds: 240
haproxy_check_timeout_seconds: 5
haproxy_slow_start_seconds: 1
haproxy_threads: 1
