---
# Operations, and monitoring itself.
groups:
  - name: bulkhead-monitoring
    rules:
      - alert: Heartbeat
        expr: vector(1)
        labels: {severity: none}
        annotations:
          summary: Prometheus and Alertmanager work
          command: bulkhead --environment {{ $externalLabels.environment }} status
          description: >-
            Always fires, and goes only to the heartbeat URL. When it stops arriving there, the monitors are down or cut
            off, and no other alert can reach you.
          runbook_url: docs/alerts.md#heartbeat

      # Backups, restore drills and moves of repositories take no host out of service. The limit of 2 h is for an
      # operation that waits for a confirmation from an operator who has left.
      - alert: OperationRunning
        expr: |
          count by (environment, operation) (
            (
              bulkhead_operation_running{operation!~"db.backup|db.drill|repos.*|volumes.*"}
              and time() - bulkhead_operation_step_timestamp_seconds < 2 * 3600
              and on (environment, host) time() - bulkhead_metrics_timestamp_seconds < 60
            )
            or time() - bulkhead_operation_end_timestamp_seconds{operation!~"db.backup|db.drill|repos.*|volumes.*"} < 60
          )
        keep_firing_for: 1m
        labels: {severity: none}
        annotations:
          summary: "{{ $labels.operation }} is running"
          command: bulkhead --environment {{ $labels.environment }} ledger
          description: >-
            An operation holds the lock, or has just finished. It goes to no receiver, and suppresses the alerts that
            operations cause.
          runbook_url: docs/alerts.md#operationrunning

      - alert: OperationInterrupted
        expr: max by (environment, operation) (bulkhead_operation_interrupted)
        for: 5m
        labels: {severity: warning, code: operation_interrupted}
        annotations:
          summary: "{{ $labels.operation }} was interrupted"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            The last operation lost its lock without finishing, so hosts may be left out of service. `status` shows the
            command that finishes it.
          covers: deploy_interrupted
          runbook_url: docs/alerts.md#operationinterrupted

      - alert: MetricsMissing
        expr: |
          max by (environment, host) (up) == 1
          unless on (environment, host) time() - bulkhead_metrics_timestamp_seconds < 60
        for: 1m
        labels: {severity: warning, code: service_stopped, operations: suppress}
        annotations:
          summary: "{{ $labels.host }} does not export Bulkhead's metrics"
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit bulkhead-metrics
          description: >-
            bulkhead-metrics.service or prometheus-node-exporter.service is stopped, or the first cannot write its file.
            Most alerts about this host cannot fire. Check that /var has free space.
          runbook_url: docs/alerts.md#metricsmissing

      - alert: CollectorFailing
        expr: bulkhead_collector_up{collector!="cache"} == 0
        for: 10m
        labels: {severity: warning, code: service_stopped, operations: suppress}
        annotations:
          summary: The collector {{ $labels.collector }} fails on {{ $labels.host }}
          command: >-
            bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit bulkhead-metrics --since 1d
          description: >-
            One collector of bulkhead-metrics.service fails or hangs, so the alerts that need its metrics cannot fire.
            It logs each new error once. After a password rotation, converge all hosts.
          covers: systemd_unresponsive certificate_unreadable releases_unreadable broker_api_unresponsive
          runbook_url: docs/alerts.md#collectorfailing

      - alert: TrafficMetricsMissing
        expr: |
          up{job="haproxy"} == 1 and on (environment, host) up{job="node"} == 1
          unless on (environment, host) time() - bulkhead_traffic_meter_timestamp_seconds < 60
        for: 2m
        labels: {severity: warning, code: service_stopped, operations: suppress}
        annotations:
          summary: "{{ $labels.host }} does not count its requests"
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit haproxy-meter
          description: >-
            haproxy-meter.service is stopped or cannot write its file, so failing requests through this load balancer
            raise no alert.
          runbook_url: docs/alerts.md#trafficmetricsmissing

      - alert: ExporterDown
        expr: |
          up{job=~"postgres|pgbouncer|rabbitmq|rabbitmq_queues"} == 0
          unless on (environment, host) (up{job="node"} == 0 or bulkhead_unit_active == 0)
        for: 5m
        labels: {severity: warning, code: monitor_target_down, operations: suppress}
        annotations:
          summary: The monitors cannot scrape job {{ $labels.job }} on {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --errors
          description: >-
            A scrape fails, although the host and its required units run. Check the exporter's unit, and the firewall.
          runbook_url: docs/alerts.md#exporterdown

      # Alertmanager repeats an undelivered notification every minute or two. `for` outlasts the range, so a single
      # failure does not fire.
      - alert: NotificationsFailing
        expr: sum by (environment, host, integration) (increase(alertmanager_notifications_failed_total[3m])) > 0
        for: 5m
        labels: {severity: warning, code: monitor_notifications_failing}
        annotations:
          summary: Alertmanager on {{ $labels.host }} cannot deliver by {{ $labels.integration }}
          command: >-
            bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit prometheus-alertmanager
          description: >-
            Notifications keep failing, although Alertmanager repeats them. This alert reaches you only through another
            receiver. Fix the cause, then run `bulkhead alerts.test`.
          runbook_url: docs/alerts.md#notificationsfailing

      - alert: RuleFailing
        expr: |
          sum by (environment, host) (increase(prometheus_rule_evaluation_failures_total[5m])) > 0
          or prometheus_config_last_reload_successful == 0
        for: 10m
        labels: {severity: warning, code: monitor_rules_failing}
        annotations:
          summary: Prometheus on {{ $labels.host }} cannot load or evaluate its rules
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit prometheus
          description: >-
            Prometheus has refused a new configuration, or a rule fails when it is evaluated. The log names the file or
            the rule.
          runbook_url: docs/alerts.md#rulefailing

      - alert: MonitorUnresponsive
        expr: |
          up{job=~"prometheus|alertmanager"} == 0
          unless on (environment, host) (up{job="node"} == 0 or bulkhead_unit_active == 0)
        for: 2m
        labels: {severity: warning, code: monitor_unresponsive, operations: suppress}
        annotations:
          summary: "{{ $labels.job }} on {{ $labels.host }} does not respond"
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --errors
          description: >-
            A monitor's Prometheus or Alertmanager runs, but cannot be scraped. Restart it; the other monitor sends the
            alerts meanwhile.
          runbook_url: docs/alerts.md#monitorunresponsive

      - alert: AlertsLost
        expr: |
          sum by (environment, host) (rate(prometheus_notifications_errors_total[2m])) > 0
          unless on (environment) up{job="alertmanager"} == 0
        for: 5m
        labels: {severity: warning, code: monitor_alerts_lost, operations: suppress}
        annotations:
          summary: Prometheus on {{ $labels.host }} cannot send alerts to an Alertmanager
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit prometheus
          description: >-
            Prometheus cannot send its alerts to an Alertmanager that is running. If no Alertmanager gets them, the
            heartbeat stops instead.
          runbook_url: docs/alerts.md#alertslost

      - alert: MonitorsPartitioned
        expr: |
          alertmanager_cluster_members < on (environment) group_left () sum by (environment) (up{job="alertmanager"})
        for: 5m
        labels: {severity: warning, code: monitor_partitioned, operations: suppress}
        annotations:
          summary: Alertmanager on {{ $labels.host }} cannot reach its peer
          command: >-
            bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit prometheus-alertmanager
          description: >-
            The Alertmanagers run, but do not form a cluster, so notifications arrive twice. Check that port 9094 is
            open between the monitors.
          runbook_url: docs/alerts.md#monitorspartitioned
