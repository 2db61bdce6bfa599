---
# Requests, pools and releases.
groups:
  - name: bulkhead-application
    rules:
      # Both are 0 until the first deploy. Then they stay 1, even if every host loses its release or its metrics.
      # A new monitor that reaches no host of the application records neither, and so suppresses nothing.
      - record: application:deployed
        expr: |
          group by (environment, application) (bulkhead_release_info{release!=""})
          or (last_over_time(application:deployed[2d]) == 1 and on (environment, application) bulkhead_collector_up)
          or 0 * group by (environment, application) (bulkhead_release_info)
      # HAProxy has the pools of a new application before its metrics exist.
      - record: pool:deployed
        expr: |
          group by (environment, pool) (
            bulkhead_pool_min_healthy and on (environment, application) application:deployed == 1
          )
          or (last_over_time(pool:deployed[2d]) == 1 and on (environment, pool) bulkhead_requests_total)
          or 0 * group by (environment, pool) (
            bulkhead_requests_total unless on (environment, pool)
            (bulkhead_pool_min_healthy unless on (environment, application) application:deployed)
          )

      - alert: PoolErrors
        expr: |
          (
            sum by (environment, pool) (increase(bulkhead_requests_failed_total[5m])) >= 10
            and sum by (environment, pool) (rate(bulkhead_requests_failed_total[5m]))
              > 0.02 * sum by (environment, pool) (rate(bulkhead_requests_total[5m]))
            unless on (environment, pool) min_over_time(pool:deployed[7m]) == 0
            or sum by (environment, pool) (increase(bulkhead_requests_failed_total[1m])) >= 10
            and sum by (environment, pool) (rate(bulkhead_requests_failed_total[1m]))
              > 0.1 * sum by (environment, pool) (rate(bulkhead_requests_total[1m]))
            unless on (environment, pool) min_over_time(pool:deployed[2m]) == 0
          )
          # HostDown stands for the failures of a failover, unless they continue.
          unless on (environment) (max by (environment, host) (up) == 0 and host:up offset 2m == 1)
          unless on (environment, pool) (
            sum by (environment, pool) (increase(bulkhead_requests_failed_total[1m])) == 0
            and on (environment) min_over_time(host:up[6m]) == 0
          )
          # The dead host's own monitor has no record of that outage, only a gap.
          unless on (environment, pool) (
            (pool:deployed unless on (environment, pool) increase(bulkhead_requests_failed_total[1m]) > 0)
            and on (environment) count_over_time(host:up[6m]) + 2 < count_over_time(host:up[6m] offset 6m)
          )
          # Once it fires, only requests that succeed resolve it.
          or sum by (environment, pool) (increase(bulkhead_requests_failed_total[2m]))
            > 0.02 * sum by (environment, pool) (increase(bulkhead_requests_total[2m]))
          and on (environment, pool) ALERTS{alertname="PoolErrors", alertstate="firing"}
        labels: {severity: critical, code: pool_errors}
        annotations:
          summary: About {{ $value | printf "%.0f" }} requests to pool {{ $labels.pool }} have just failed
          command: bulkhead --environment {{ $labels.environment }} logs --errors --pool {{ $labels.pool }} --since 10m
          description: >-
            At least 10 requests to a pool failed: more than 2 % in 5 min, or 10 % in one. The log has the tracebacks,
            and `status` the failing paths. If a deploy caused it, run `bulkhead rollback`.
          runbook_url: docs/alerts.md#poolerrors

      # An API may never have had a front page.
      - record: application:front_page_worked
        expr: |
          0 * max by (environment, application) (bulkhead_front_page_waived)
          or max by (environment, application) (bulkhead_front_page_found) == 1
          or (
            last_over_time(application:front_page_worked[2d]) and on (environment, application) bulkhead_collector_up
          )

      - alert: FrontPageMissing
        expr: max by (environment, application) (bulkhead_front_page_found) == 0 and application:front_page_worked == 1
        for: 1m
        labels: {severity: critical, code: front_page_missing}
        annotations:
          summary: "{{ with $labels.application }}{{ . }}: {{ end }}The front page returns 404"
          command: >-
            bulkhead --environment {{ $labels.environment }}
            releases{{ with $labels.application }} --app {{ . }}{{ end }}
          description: >-
            `/` has worked before, and now returns 404. Roll back, or restore its content. If that is intended, add
            `page` to `checks.waive` in the description, and converge.
          runbook_url: docs/alerts.md#frontpagemissing

      - alert: PathFailing
        expr: |
          max by (environment, pool) (bulkhead_failing_paths) > 0
          unless on (environment, pool) min_over_time(pool:deployed[1m]) == 0
        for: 1m
        labels: {severity: warning, code: path_failing}
        annotations:
          summary: Most requests for a path of pool {{ $labels.pool }} fail
          command: bulkhead --environment {{ $labels.environment }} logs --errors --pool {{ $labels.pool }} --since 10m
          description: >-
            Most requests for one path fail, and at least 10 in 5 min on one load balancer. On a busy site, PoolErrors
            would miss that. `status` names the path.
          runbook_url: docs/alerts.md#pathfailing

      - alert: PoolDown
        expr: |
          min by (environment, pool) (label_replace(
            haproxy_backend_active_servers{proxy=~"pool_[^:]+"}, "pool", "$1", "proxy", "pool_(.+)"
          )) == 0
          unless on (environment, pool) min_over_time(pool:deployed[1m]) == 0
        for: 1m
        labels: {severity: critical, code: pool_down}
        annotations:
          summary: Pool {{ $labels.pool }} has no healthy server
          command: bulkhead --environment {{ $labels.environment }} logs --errors --pool {{ $labels.pool }} --since 10m
          description: >-
            A load balancer has no healthy server for a pool, so users get errors. If the log is empty, run `bulkhead
            status`: the servers may be down or drained.
          runbook_url: docs/alerts.md#pooldown

      - alert: PoolDegraded
        expr: |
          0 < min by (environment, pool) (label_replace(
            haproxy_backend_active_servers{proxy=~"pool_[^:]+"}, "pool", "$1", "proxy", "pool_(.+)"
          )) < max by (environment, pool) (bulkhead_pool_min_healthy)
        for: 2m
        labels: {severity: warning, code: pool_degraded, operations: suppress}
        annotations:
          summary: Pool {{ $labels.pool }} has only {{ $value }} healthy servers
          command: bulkhead --environment {{ $labels.environment }} status
          description: A pool has fewer healthy servers than its `min_healthy`. Bring back or undrain a server.
          runbook_url: docs/alerts.md#pooldegraded

      - alert: PoolSaturated
        expr: |
          sum by (environment, pool) (rate(bulkhead_request_queue_seconds_total[2m]))
            / sum by (environment, pool) (rate(bulkhead_requests_total[2m])) > 0.5
        for: 5m
        labels: {severity: warning, code: pool_saturated}
        annotations:
          summary: Requests to pool {{ $labels.pool }} wait {{ $value | humanizeDuration }} for a thread
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            Requests wait more than 0.5 s for a thread on average. `status` shows the slowest paths. Speed them up, move
            them to a pool of their own, or add workers or hosts.
          runbook_url: docs/alerts.md#poolsaturated

      - alert: ServerDown
        expr: |
          count by (environment, host) (label_replace(
            haproxy_server_status{proxy=~"pool_[^:]+", state="DOWN"} == 1
            unless on (environment, proxy) label_replace(pool:deployed == 0, "proxy", "pool_$1", "pool", "(.+)"),
            "host", "$1", "server", "(.+)"
          ))
          unless on (environment, host) up{job="node"} == 0
        for: 1m
        labels: {severity: warning, code: server_down, operations: suppress}
        annotations:
          summary: "{{ $labels.host }} fails its health checks"
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --errors --since 10m
          description: >-
            A host is up, but fails a load balancer's health check in at least one pool. The other servers take its
            requests. `status` names the pools.
          runbook_url: docs/alerts.md#serverdown

      - alert: ServerDrained
        expr: |
          count by (environment, host) (label_replace(
            haproxy_server_status{proxy=~"pool_[^:]+", state=~"DRAIN|MAINT"} == 1, "host", "$1", "server", "(.+)"
          ))
        for: 4h
        labels: {severity: warning, code: server_drained, operations: suppress}
        annotations:
          summary: "{{ $labels.host }} is still drained"
          command: bulkhead --environment {{ $labels.environment }} undrain {{ $labels.host }}
          description: >-
            An application server is drained or in maintenance on a load balancer. Undrain it, or silence the alert if
            the work goes on.
          runbook_url: docs/alerts.md#serverdrained

      - alert: ReleaseMissing
        expr: |
          count by (environment, application) (bulkhead_release_info{release=""})
          unless on (environment, application) bulkhead_release_info{release!=""}
          unless on (environment, application) application:deployed == 0
        for: 1m
        labels: {severity: critical, code: release_missing}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}No release is deployed
          command: >-
            bulkhead --environment {{ $labels.environment }} deploy{{ with $labels.application }} --app {{ . }}{{ end }}
          description: An application was deployed, but no host has a release any more. Deploy it again.
          runbook_url: docs/alerts.md#releasemissing

      - alert: DeployMissed
        expr: bulkhead_deploy_missed == 1
        for: 5m
        labels: {severity: warning, code: deploy_missed, operations: suppress}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}{{ $labels.host }} has missed a deploy, and is out of
            service
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A host has returned, and cannot catch up by itself. `status` says why. If settings or secrets have changed,
            run `bulkhead converge`.
          runbook_url: docs/alerts.md#deploymissed

      - alert: ReleaseMismatch
        expr: |
          count by (environment, application) (count by (environment, application, release) (bulkhead_release_info)) > 1
        for: 15m
        labels: {severity: warning, code: release_mismatch, operations: suppress}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}Hosts run {{ $value }} different releases
          command: >-
            bulkhead --environment {{ $labels.environment }}
            releases{{ with $labels.application }} --app {{ . }}{{ end }}
          description: >-
            Application servers and workers have different releases, or one has none. Finish the deploy with `bulkhead
            deploy --resume`, or run `bulkhead rollback`.
          covers: worker_release_missing worker_release_mismatch
          runbook_url: docs/alerts.md#releasemismatch

      - alert: DatabaseLoginRefused
        expr: bulkhead_login_refused{service="database"} == 1
        for: 90s
        labels: {severity: critical, code: database_login_refused}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}PostgreSQL refuses the application's login from
            {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            PostgreSQL refuses the login in a host's settings, or its certificate is not trusted. `status` shows the
            server's message. After a password rotation, converge all hosts. "Too many clients" is a refusal too.
          runbook_url: docs/alerts.md#databaseloginrefused

      - alert: BrokerLoginRefused
        expr: bulkhead_login_refused{service="broker"} == 1
        for: 90s
        labels: {severity: critical, code: broker_login_refused}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}RabbitMQ refuses the application's login from
            {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            RabbitMQ refuses the login in a host's settings, or its certificate is not trusted. `status` shows the
            server's message. After a password rotation, converge all hosts.
          runbook_url: docs/alerts.md#brokerloginrefused

      - alert: CacheLoginRefused
        expr: bulkhead_login_refused{service="cache"} == 1
        for: 90s
        labels: {severity: warning, code: cache_login_refused}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}Valkey refuses the application's login from
            {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            Valkey refuses the login in a host's settings, or its certificate is not trusted. `status` shows the
            server's message. After a password rotation, converge all hosts.
          runbook_url: docs/alerts.md#cacheloginrefused
