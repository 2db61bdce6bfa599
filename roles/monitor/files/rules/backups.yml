---
# Backups and restore drills of the database and of volumes.
groups:
  - name: bulkhead-backups
    rules:
      - alert: BackupsDisabled
        expr: max by (environment) (bulkhead_backup_enabled) == 0
        for: 15m
        labels: {severity: warning, code: backup_repository_missing}
        annotations:
          summary: The database has no backups
          command: bulkhead --environment {{ $labels.environment }} status
          description: Backups are off, because they have no repository or no key. docs/backups.md describes both.
          covers: backup_key_missing
          runbook_url: docs/alerts.md#backupsdisabled

      - alert: BackupFailing
        expr: max by (environment, repository) (bulkhead_backup_failed) == 1
        for: 2m
        labels: {severity: warning, code: backup_failed, operations: suppress}
        annotations:
          summary: Database backups to {{ $labels.repository }} fail
          command: bulkhead --environment {{ $labels.environment }} status
          description: The primary cannot use a repository, although it retries every minute. `status` shows the error.
          covers: backup_repository_foreign
          runbook_url: docs/alerts.md#backupfailing

      - alert: BackupOverdue
        expr: |
          time() - max by (environment, repository) (bulkhead_backup_last_timestamp_seconds) > 36 * 3600
          unless on (environment, repository) bulkhead_backup_running == 1
        for: 15m
        labels: {severity: warning, code: backup_overdue}
        annotations:
          summary: "{{ $labels.repository }} has no recent database backup"
          command: bulkhead --environment {{ $labels.environment }} db.backup
          description: >-
            A repository has no database backup from the last 36 h, and none is running. Take one now, and check
            postgres-backup.timer on the primary.
          runbook_url: docs/alerts.md#backupoverdue

      - alert: BackupsStopped
        expr: |
          bulkhead_backup_enabled == 1 and on (environment, host) patroni_primary == 1
          unless on (environment, host) bulkhead_backup_last_timestamp_seconds
        for: 15m
        labels: {severity: warning, code: backup_overdue, operations: suppress}
        annotations:
          summary: The primary {{ $labels.host }} does not run its backup checks
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit postgres-backup@tick
          description: >-
            The primary has not checked its repositories since it booted or became the primary. Check
            postgres-backup.timer there.
          runbook_url: docs/alerts.md#backupsstopped

      - alert: BackupRepositoryFull
        expr: |
          bulkhead_backup_free_bytes < on (environment, repository) group_left ()
            max by (environment, repository) (bulkhead_backup_full_bytes)
        for: 15m
        labels: {severity: warning, code: backup_repository_full}
        annotations:
          summary: "{{ $labels.repository }} has no room for the next full backup"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A backup host has less free space than its largest full backup. Old backups expire only after a new one has
            succeeded, so grow the disk.
          runbook_url: docs/alerts.md#backuprepositoryfull

      - alert: BackupHistoryLost
        expr: max by (environment, repository) (bulkhead_backup_history_lost) == 1
        labels: {severity: warning, code: backup_history_lost}
        annotations:
          summary: "{{ $labels.repository }} has lost its earlier backups"
          command: bulkhead --environment {{ $labels.environment }} db.backup
          description: >-
            A repository was found empty, so nothing before its new backup can be restored. Find out why, then take a
            backup to acknowledge it.
          runbook_url: docs/alerts.md#backuphistorylost

      - alert: WALArchiveGap
        expr: max by (environment, repository) (bulkhead_wal_archive_gap) == 1
        for: 5m
        labels: {severity: warning, code: wal_archive_gap}
        annotations:
          summary: "{{ $labels.repository }} lacks WAL"
          command: bulkhead --environment {{ $labels.environment }} db.backup --full
          description: >-
            A repository lacks WAL, so no later time can be restored until the next full backup finishes. One starts by
            itself when the repository works.
          runbook_url: docs/alerts.md#walarchivegap

      - alert: WALDropped
        expr: bulkhead_wal_dropped_bytes > 0
        labels: {severity: warning, code: wal_dropped}
        annotations:
          summary: "{{ $labels.host }} has dropped unarchived WAL"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            Archiving fails or is too slow, and the primary has dropped queued WAL to protect its disk. A repository
            that lacks this WAL cannot restore that period. Fix the repository, and a full backup starts by itself.
          runbook_url: docs/alerts.md#waldropped

      - alert: WALArchiveLag
        expr: |
          time() - max by (environment, repository) (bulkhead_wal_archived_timestamp_seconds) > 600
          unless on (environment, repository) bulkhead_wal_archive_gap == 1
        for: 2m
        labels: {severity: warning, code: wal_archive_lag, operations: suppress}
        annotations:
          summary: "{{ $labels.repository }} lacks the changes of the last {{ $value | humanizeDuration }}"
          command: bulkhead --environment {{ $labels.environment }} logs databases --unit patroni --grep archive
          description: >-
            A repository is not known to have the changes of the last 10 min. Either archiving fails, and WAL collects
            on the primary's disk, or postgres-backup.timer is stopped there.
          runbook_url: docs/alerts.md#walarchivelag

      - alert: RestoreDrillFailed
        expr: |
          bulkhead_restore_drill_failure_timestamp_seconds
            > on (environment) group_left () max by (environment) (bulkhead_restore_drill_success_timestamp_seconds)
        for: 2m
        labels: {severity: warning, code: restore_drill_failed, operations: suppress}
        annotations:
          summary: The database's last restore drill failed on {{ $labels.host }}
          command: >-
            bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit bulkhead-restore-drill
            --since 7d
          description: >-
            The last restore drill failed, so the backups may be unusable. Fix the cause, then run `bulkhead db.drill`.
          runbook_url: docs/alerts.md#restoredrillfailed

      - alert: RestoreDrillOverdue
        expr: time() - max by (environment) (bulkhead_restore_drill_success_timestamp_seconds > 0) > 15 * 86400
        for: 15m
        labels: {severity: warning, code: restore_drill_overdue}
        annotations:
          summary: The database's last verified restore is {{ $value | humanizeDuration }} old
          command: bulkhead --environment {{ $labels.environment }} db.drill
          description: The last successful restore drill is older than 15 days, although one should run every week.
          runbook_url: docs/alerts.md#restoredrilloverdue

      - alert: VolumeBackupFailing
        expr: bulkhead_volume_backup_failed == 1
        for: 15m
        labels: {severity: warning, code: volume_backup_failed, operations: suppress}
        annotations:
          summary: Backups of {{ $labels.volume }} to {{ $labels.repository }} fail
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit volume-backup@due
          description: The last backup of a volume failed. Fix the cause, then run `bulkhead volumes.backup`.
          runbook_url: docs/alerts.md#volumebackupfailing

      - alert: VolumeBackupOverdue
        expr: |
          time() - bulkhead_volume_backup_last_timestamp_seconds > 36 * 3600
          unless on (environment, host) bulkhead_volume_backup_running == 1
        for: 15m
        labels: {severity: warning, code: volume_backup_overdue}
        annotations:
          summary: "{{ $labels.repository }} has no recent backup of {{ $labels.volume }}"
          command: bulkhead --environment {{ $labels.environment }} volumes.backup {{ $labels.volume }}
          description: A repository has no backup of a volume from the last 36 h, and its host is not running one.
          covers: volume_backup_missing
          runbook_url: docs/alerts.md#volumebackupoverdue

      - alert: VolumeFilesLost
        expr: max by (environment, volume) (bulkhead_volume_files_lost) == 1
        labels: {severity: warning, code: volume_files_lost}
        annotations:
          summary: "{{ $labels.volume }} has lost most of its files"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A volume has far fewer files than its last good backup, so its old backups no longer expire. Run `bulkhead
            volumes.restore`, or `bulkhead volumes.backup --accept-deletions` if they were deleted on purpose.
          runbook_url: docs/alerts.md#volumefileslost

      - alert: VolumeDrillFailed
        expr: bulkhead_volume_drill_failed == 1
        labels: {severity: warning, code: volume_drill_failed}
        annotations:
          summary: The last restore drill of {{ $labels.volume }} failed
          command: >-
            bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit volume-backup@drill --since
            7d
          description: >-
            A volume's last restore drill failed, so its backups may be unusable. Fix the cause, then run `bulkhead
            volumes.drill`.
          runbook_url: docs/alerts.md#volumedrillfailed

      - alert: VolumeDrillOverdue
        expr: time() - (bulkhead_volume_drill_success_timestamp_seconds > 0) > 15 * 86400
        for: 15m
        labels: {severity: warning, code: volume_drill_overdue}
        annotations:
          summary: The last verified restore of {{ $labels.volume }} is {{ $value | humanizeDuration }} old
          command: bulkhead --environment {{ $labels.environment }} volumes.drill {{ $labels.volume }}
          description: >-
            A volume's last successful restore drill is older than 15 days, although one should run every week.
          runbook_url: docs/alerts.md#volumedrilloverdue
