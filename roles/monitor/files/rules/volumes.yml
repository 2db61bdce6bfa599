---
# Volumes, as the hosts of the application see them.
groups:
  - name: bulkhead-volumes
    rules:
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
