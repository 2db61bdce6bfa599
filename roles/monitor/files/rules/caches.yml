---
# Valkey.
groups:
  - name: bulkhead-caches
    rules:
      - alert: CacheNoPrimary
        expr: |
          max by (environment, application) (
            label_replace(
              haproxy_backend_active_servers{proxy=~"valkey.*"}, "application", "$1", "proxy", "valkey-(.+)"
            )
          ) == 0
        for: 1m
        labels: {severity: warning, code: cache_no_primary}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}The cache has no primary
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            No load balancer finds a primary of the cache, for longer than a failover takes. The primary's lease is in
            etcd, so check that too.
          covers: cache_no_primary_etcd
          runbook_url: docs/alerts.md#cachenoprimary

      - alert: CacheSplitBrain
        expr: sum by (environment, application) (bulkhead_cache_primary) > 1
        for: 1m
        labels: {severity: warning, code: cache_split_brain}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}The cache has {{ $value }} primaries
          command: >-
            bulkhead --environment {{ $labels.environment }}
            logs caches --unit valkey-watch{{ with $labels.application }}-{{ . }}{{ end }}
          description: >-
            Several members of the cache are primaries. valkey-watch should demote the one without the lease, so check
            that it runs.
          runbook_url: docs/alerts.md#cachesplitbrain

      - alert: CacheMisrouted
        expr: |
          haproxy_backend_active_servers{proxy=~"valkey.*"} != 1
          and on (environment, proxy) haproxy_backend_active_servers{proxy=~"valkey.*"} == 1
        for: 2m
        labels: {severity: warning, code: cache_misrouted, operations: suppress}
        annotations:
          summary: "{{ $labels.host }} does not route {{ $labels.proxy }} to the cache's primary alone"
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit haproxy
          description: >-
            One load balancer routes to the cache's primary, but another to none or to several members. Its log shows
            why its health checks fail.
          runbook_url: docs/alerts.md#cachemisrouted

      - alert: CacheUnresponsive
        expr: bulkhead_collector_up{collector="cache"} == 0
        for: 1m
        labels: {severity: warning, code: cache_unresponsive, operations: suppress}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}Valkey on {{ $labels.host }} does not respond
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit valkey-server
          description: Valkey runs, but does not respond on its local socket. A slow command such as KEYS blocks it.
          runbook_url: docs/alerts.md#cacheunresponsive

      - alert: CacheReplicaUnsynced
        expr: bulkhead_cache_in_sync == 0 and on (environment, application) bulkhead_cache_primary == 1
        for: 5m
        labels: {severity: warning, code: cache_replica_unsynced, operations: suppress}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}{{ $labels.host }} does not have the data of the cache's
            primary
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit valkey-server
          description: A replica of the cache is not in sync, so a failover would lose the cache's contents.
          runbook_url: docs/alerts.md#cachereplicaunsynced
