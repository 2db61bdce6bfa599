---
# Volumes, as their filers and the hosts of the application see them.
groups:
  - name: bulkhead-volumes
    rules:
      - alert: FilerNoPrimary
        expr: bulkhead_filer_serving == 0 unless on (environment, volume) bulkhead_filer_serving == 1
        for: 45s
        labels: {severity: critical, code: filer_no_primary}
        annotations:
          summary: No filer serves {{ $labels.volume }}
          command: bulkhead --environment {{ $labels.environment }} filers.failover {{ $labels.host }}
          description: >-
            Neither filer of a pair serves its volume, so requests that use it wait. The command makes the remaining
            filer the primary, and refuses if its copy is stale.
          runbook_url: docs/alerts.md#filernoprimary

      - alert: FilerNotReplicated
        expr: bulkhead_filer_in_sync == 0 and bulkhead_filer_serving == 1
        for: 5m
        labels: {severity: warning, code: filer_not_replicated, operations: suppress}
        annotations:
          summary: "{{ $labels.volume }} has only one current copy"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A filer of a pair is disconnected, is resynchronizing, or has lost its disk. A second failure would stop the
            volume.
          runbook_url: docs/alerts.md#filernotreplicated

      - alert: VolumeWriteFailed
        expr: bulkhead_volume_writable == 0
        for: 90s
        labels: {severity: warning, code: volume_write_failed, operations: suppress}
        annotations:
          summary: "{{ $labels.host }} cannot write to {{ $labels.volume }}"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A small write to an active volume fails, or takes more than 10 s. Check its filer; docs/storage.md describes
            how to replace one.
          runbook_url: docs/alerts.md#volumewritefailed

      - alert: VolumeWriteSlow
        expr: bulkhead_volume_write_seconds > 0.2
        for: 15m
        labels: {severity: warning, code: volume_write_slow, operations: suppress}
        annotations:
          summary: A small write to {{ $labels.volume }} takes {{ $value | humanizeDuration }} from {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            Every small write to a volume takes more than 200 ms. Check the load of its filer's disk, and the network.
          runbook_url: docs/alerts.md#volumewriteslow

      - alert: VolumeFull
        expr: max by (environment, volume) (bulkhead_volume_used_bytes / bulkhead_volume_quota_bytes) >= 1
        for: 5m
        labels: {severity: warning, code: volume_full}
        annotations:
          summary: "{{ $labels.volume }} has reached its quota"
          command: bulkhead --environment {{ $labels.environment }} volumes
          description: >-
            An active volume has reached its quota. Raise its `quota_gigabytes`, or move repositories with `bulkhead
            repos.move`.
          runbook_url: docs/alerts.md#volumefull

      - alert: VolumeInodesLow
        expr: max by (environment, volume) (bulkhead_volume_inodes_used_ratio) > 0.9
        for: 5m
        labels: {severity: warning, code: volume_inodes_low}
        annotations:
          summary: "{{ $labels.volume }} has used {{ $value | humanizePercentage }} of its inodes"
          command: bulkhead --environment {{ $labels.environment }} volumes
          description: >-
            An active volume has used more than 90 % of its inodes. Their number is fixed, so move repositories with
            `bulkhead repos.move`.
          runbook_url: docs/alerts.md#volumeinodeslow
