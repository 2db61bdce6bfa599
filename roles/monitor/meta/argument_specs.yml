---
argument_specs:
  main:
    short_description: Prometheus and Alertmanager, with Bulkhead's alerting rules
    description:
      - Every monitor scrapes all targets and evaluates all rules. Their Alertmanagers form a cluster, so that a
        notification is sent once.
      - Both programs use TLS, and accept only the certificates of the monitors.
    options:
      monitor_removed_applications:
        type: list
        elements: str
        default: []
        description: Names of removed applications, whose queues raise no alerts.
      monitor_applications:
        type: list
        elements: str
        default: []
        description: Names of the additional applications, which prefix those of their queues.
      monitor_environment:
        type: str
        required: true
        description: Value of the label `environment` in alerts.
      monitor_members:
        type: list
        elements: dict
        required: true
        description: The monitors, each with its name and address.
      monitor_jobs:
        type: list
        elements: dict
        required: true
        description: Scrape jobs, each with its name, path, URL parameters, and the target of each host.
      monitor_haproxy_user:
        type: str
        required: true
        description: User of HAProxy's metrics.
      monitor_haproxy_password:
        type: str
        no_log: true
        required: true
        description: Password of that user.
      monitor_receivers:
        type: dict
        default: {}
        description: Receivers of notifications by name, each of kind email, slack, pagerduty, webhook or heartbeat.
      monitor_secrets:
        type: dict
        no_log: true
        default: {}
        description: The URL or SMTP password of each receiver, by its name. From the environment's vault.
      monitor_repeat_hours:
        type: int
        default: 4
        description: Time after which an alert that keeps firing is sent again.
      monitor_rule_files:
        type: list
        elements: str
        default: []
        description: Your own Prometheus rule files, relative to the project.
      monitor_disabled_alerts:
        type: list
        elements: str
        default: []
        description: Names of Bulkhead's alerts to disable.
      monitor_source_url:
        type: str
        default: ""
        description: URL of Bulkhead's source, used as the prefix of each alert's runbook path.
      monitor_retention_days:
        type: int
        default: 30
        description: Maximum age of metrics.
      monitor_retention_megabytes:
        type: int
        default: 4096
        description: Maximum size of the stored metrics.
      monitor_memory_megabytes:
        type: int
        default: "{{ 512 + 4 * monitor_jobs | map(attribute='targets') | map('length') | sum }}"
        description: Memory limit of Prometheus.
      monitor_clients:
        type: list
        elements: str
        default: []
        description: Names or addresses in the certificates of additional clients that may query Prometheus.
