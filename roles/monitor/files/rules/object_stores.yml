---
# Garage.
groups:
  - name: bulkhead-object-stores
    rules:
      - alert: UploadsUnavailable
        expr: max by (environment) (haproxy_backend_active_servers{proxy="uploads"}) == 0
        for: 1m
        labels: {severity: critical, code: uploads_unavailable}
        annotations:
          summary: Uploads and downloads fail
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            No load balancer finds a member of the object store with a quorum. It can spare only one member. If two are
            permanently lost, `status` prints the command that lets the survivor serve alone.
          runbook_url: docs/alerts.md#uploadsunavailable

      - alert: UploadsFull
        expr: max by (environment) (bulkhead_object_store_full) == 1
        for: 1m
        labels: {severity: critical, code: uploads_full}
        annotations:
          summary: Uploads are refused for lack of disk space
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            Two members are down or below `garage_reserved_disk_megabytes`. Downloads and deletions still work. Free
            some space, or enlarge the disks.
          runbook_url: docs/alerts.md#uploadsfull

      - alert: UploadsLoginRefused
        expr: bulkhead_login_refused{service="uploads"} == 1
        for: 90s
        labels: {severity: critical, code: uploads_login_refused}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}The object store refuses the application's key from
            {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            The key in a host's settings does not work. After a password rotation, converge all hosts.
          runbook_url: docs/alerts.md#uploadsloginrefused

      - alert: ObjectStoreUnresponsive
        expr: bulkhead_collector_up{collector="object_store"} == 0
        for: 1m
        labels: {severity: warning, code: object_store_unresponsive, operations: suppress}
        annotations:
          summary: Garage on {{ $labels.host }} does not respond
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit garage
          description: >-
            Garage does not respond on its local socket. The other members serve the uploads. If its log has
            `MDB_` errors, the metadata is damaged: see docs/disaster-recovery.md.
          runbook_url: docs/alerts.md#objectstoreunresponsive

      - alert: ObjectStoreDisconnected
        expr: |
          bulkhead_object_store_connected == 0
          and on (environment, member) label_replace(bulkhead_object_store_quorum, "member", "$1", "host", "(.+)")
        for: 2m
        labels: {severity: warning, code: object_store_disconnected, operations: suppress}
        annotations:
          summary: Garage on {{ $labels.host }} is not connected to {{ $labels.member }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            Both run, but cannot connect on port 3901. A host that has missed a password rotation needs a converge.
          runbook_url: docs/alerts.md#objectstoredisconnected

      - alert: ObjectStoreAlone
        expr: bulkhead_object_store_alone == 1
        for: 10m
        labels: {severity: warning, code: object_store_disconnected, operations: suppress}
        annotations:
          summary: Garage on {{ $labels.host }} serves uploads without a quorum
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            After `garage-member serve-alone`, new uploads may have only one copy. Rebuild the others, and converge.
          runbook_url: docs/alerts.md#objectstorealone

      - alert: ObjectStoreWorkerFailing
        expr: bulkhead_object_store_failing_workers > 0
        for: 5m
        labels: {severity: warning, code: object_store_unresponsive, operations: suppress}
        annotations:
          summary: A background worker of Garage keeps failing on {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A worker has failed ten times in a row, although all members are up. Its retries can stall uploads. If the
            error is a timeout, raise `garage_rpc_timeout_seconds` until its queue is empty.
          runbook_url: docs/alerts.md#objectstoreworkerfailing

      - alert: ObjectStoreBlocksMissing
        expr: bulkhead_object_store_missing_blocks > 0
        for: 10m
        labels: {severity: warning, code: object_store_blocks_missing, operations: suppress}
        annotations:
          summary: Garage on {{ $labels.host }} lacks parts of some uploads
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            No other member provides these blocks. If all are up, restore the files from a backup.
          runbook_url: docs/alerts.md#objectstoreblocksmissing

      - alert: ObjectStoreMisrouted
        expr: |
          haproxy_backend_active_servers{proxy="uploads"}
          < on (environment) group_left sum by (environment) (bulkhead_object_store_quorum)
        for: 5m
        labels: {severity: warning, code: object_store_misrouted, operations: suppress}
        annotations:
          summary: HAProxy on {{ $labels.host }} does not use every healthy member of the object store
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A member has a quorum, but fails the health check on port 3902, which also needs garage-proxy and garage-
            watch.
          runbook_url: docs/alerts.md#objectstoremisrouted
