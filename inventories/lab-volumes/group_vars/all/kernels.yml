---
# Separate kernels run at a third of the machine's speed, and six of them share its cores.
base_journal_megabytes: 100
gunicorn_start_deadline_seconds: 180
celery_start_deadline_seconds: 240
repository_ssh_start_deadline_seconds: 240
# Fewer checks: each one costs a handshake, and for the SSH pool a process.
haproxy_check_interval_seconds: 5
