---
# monitor_environment, monitor_members, monitor_jobs: required
# monitor_haproxy_user, monitor_haproxy_password: required

# Where notifications go, and the URL or password of each receiver (docs/monitoring.md).
monitor_receivers: {}
monitor_secrets: {}

# An alert that keeps firing is sent again after this time.
monitor_repeat_hours: 4

# Your own rule files, relative to the project. An alert in them replaces Bulkhead's alert of the same name.
monitor_rule_files: []
monitor_disabled_alerts: []

# URL at which operators can browse Bulkhead's source. Without it, notifications show a runbook's path instead of a
# link.
monitor_source_url: ""

# The oldest metrics are deleted at whichever limit comes first.
monitor_retention_days: 30
monitor_retention_megabytes: 4096

# Prometheus is killed and restarted above this, so that it cannot starve the other tiers of its host.
monitor_memory_megabytes: "{{ 512 + 4 * monitor_jobs | map(attribute='targets') | map('length') | sum }}"

# Additional clients that may query Prometheus, such as Grafana, each by a name or address in its certificate.
monitor_clients: []

# Names of the additional applications, which prefix those of their queues.
monitor_applications: []

# Names of removed applications, whose queues raise no alerts.
monitor_removed_applications: []
