---
# Hosts, their units, disks and certificates.
groups:
  - name: bulkhead-hosts
    rules:
      - record: host:up
        expr: max by (environment, host) (up)

      - alert: HostDown
        expr: host:up == 0
        for: 15s
        labels: {severity: critical, code: host_unreachable}
        annotations:
          summary: "{{ $labels.host }} does not respond"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            The monitors reach no service of a host. Start it, or replace it with `bulkhead host.replace`. If it is in
            DNS and you have no DNS failover, remove its address there. If `status` reaches it, check the firewall and
            its certificate.
          covers: all_hosts_unreachable ledger_unreachable vip_owner_unknown postgres_fenced_unreachable
          runbook_url: docs/alerts.md#hostdown

      - alert: HostUnderMaintenance
        expr: |
          group by (environment, host) (label_replace(
            bulkhead_operation_target and on (environment, host) time() - bulkhead_metrics_timestamp_seconds < 60,
            "host", "$1", "target", "(.+)"
          ))
        keep_firing_for: 1m
        labels: {severity: none}
        annotations:
          summary: An operation may reboot or replace {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} ledger
          description: >-
            `patch`, a drill or a change of hosts has reached this host. It goes to no receiver, and suppresses HostDown
            for it.
          runbook_url: docs/alerts.md#hostundermaintenance

      # The last host went down before the first one booted. A host that is still down might have been running.
      - alert: ClusterWasDown
        expr: |
          min by (environment) (bulkhead_boot_timestamp_seconds)
            - max by (environment) (bulkhead_down_timestamp_seconds) > 0
          and time() - max by (environment) (bulkhead_boot_timestamp_seconds) < 600
          and count by (environment) (bulkhead_down_timestamp_seconds) == count by (environment) (host:up)
        labels: {severity: warning, code: cluster_was_down}
        annotations:
          summary: All hosts were down for about {{ $value | humanizeDuration }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            All hosts were down at once, so no monitor could report it, and they have booted within the last 10 min.
            Tasks that were running are dead letters, and the cache is empty.
          runbook_url: docs/alerts.md#clusterwasdown

      # Alertmanager compares only labels of the same name.
      - alert: HostRecentlyDown
        expr: |
          label_replace(label_replace(max by (environment, host) (
            max_over_time(ALERTS{alertname="HostDown",alertstate="firing"}[5m])
          ), "repository", "$1", "host", "(.+)"), "member", "$1", "host", "(.+)")
        labels: {severity: none}
        annotations:
          summary: "{{ $labels.host }} is down, or has just returned"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            Fires with HostDown, and for five minutes after it. It goes to no receiver, and suppresses the alerts that
            a dead host causes.
          runbook_url: docs/alerts.md#hostrecentlydown

      - alert: ServiceStopped
        expr: bulkhead_unit_active == 0
        for: 1m
        labels: {severity: warning, code: service_stopped, operations: suppress}
        annotations:
          summary: "{{ $labels.unit }} is not running on {{ $labels.host }}"
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit {{ $labels.unit }}
          description: >-
            A unit that a host's tiers require is stopped, failed or still starting. Its log has the reason. etcd and
            RabbitMQ start only when most of their peers run.
          covers: >-
            service_not_installed service_starting service_awaits_quorum host_retired postgres_fenced_returned
            postgres_fenced_empty firewall_off
          runbook_url: docs/alerts.md#servicestopped

      - alert: UnitFailed
        expr: bulkhead_unit_failed unless on (environment, host, unit) bulkhead_unit_active
        for: 5m
        labels: {severity: warning, code: unit_failed, operations: suppress}
        annotations:
          summary: "{{ $labels.unit }} has failed on {{ $labels.host }}"
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit {{ $labels.unit }}
          description: >-
            Any other systemd unit has failed, such as a timer's last run. Fix the cause, then start it again or run
            `systemctl reset-failed` on the host.
          runbook_url: docs/alerts.md#unitfailed

      # Like df, this leaves out the blocks that are reserved for root. A filer reports its own volumes.
      - alert: DiskSpaceLow
        expr: |
          node_filesystem_avail_bytes{fstype!~"nfs.*"}
            / (node_filesystem_size_bytes - node_filesystem_free_bytes + node_filesystem_avail_bytes) < 0.15
        for: 30s
        labels: {severity: warning, code: disk_space_low}
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.host }} has {{ $value | humanizePercentage }} free"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A file system is more than 85 % full. `status` shows what it holds, and the command that lists its largest
            directories.
          runbook_url: docs/alerts.md#diskspacelow

      - alert: DiskBudgetLow
        expr: bulkhead_disk_room_bytes < clamp_max(0.1 * bulkhead_disk_size_bytes, 10 * 2^30)
        for: 30s
        labels: {severity: warning, code: disk_space_low}
        annotations:
          summary: "{{ $labels.host }} has {{ $value | humanize1024 }}B of disk left above its reserve"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            At the reserve, uploads, their backups and database copies stop, so that the database can continue.
            `status` shows what uses the disk, and docs/hosts.md#disk-space how to free space.
          runbook_url: docs/alerts.md#diskbudgetlow

      - alert: DiskFillingUp
        expr: |
          node_filesystem_avail_bytes{fstype!~"nfs.*"}
            / (node_filesystem_size_bytes - node_filesystem_free_bytes + node_filesystem_avail_bytes) < 0.4
          and predict_linear(node_filesystem_avail_bytes[1h], 4 * 3600) < 0
        for: 15m
        labels: {severity: warning, code: disk_space_low, operations: suppress}
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.host }} will be full within 4 h"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A file system is more than 60 % full, and the last hour's growth fills it within 4 h. On a database host,
            check first whether WAL waits for the archive or for a standby.
          runbook_url: docs/alerts.md#diskfillingup

      - alert: DiskInodesLow
        expr: node_filesystem_files_free{fstype!~"nfs.*"} / node_filesystem_files < 0.15
        for: 5m
        labels: {severity: warning, code: disk_inodes_low}
        annotations:
          summary: >-
            {{ $labels.mountpoint }} on {{ $labels.host }} has {{ $value | humanizePercentage }} of its inodes free
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A file system has used more than 85 % of its inodes. `status` shows the command that finds the directories
            with the most files.
          runbook_url: docs/alerts.md#diskinodeslow

      # A weekly `patch` comes first. last_over_time bridges restarts of the collector.
      - alert: PatchDue
        expr: count by (environment, name) (last_over_time(bulkhead_patch_pending[20m]))
        for: 192h
        labels: {severity: warning, code: security_updates_pending, operations: suppress}
        annotations:
          summary: "Waiting for `patch` on {{ $value }} of the hosts: {{ $labels.name }}"
          command: bulkhead --environment {{ $labels.environment }} patch
          description: >-
            A security update, or the restart or reboot that applies one, is pending. Automatic updates leave the
            cluster's services to `patch`. To run that every week, see docs/deploy.md#patch-every-week.
          covers: reboot_pending
          runbook_url: docs/alerts.md#patchdue

      - alert: CertificateExpiring
        expr: |
          0 < bulkhead_certificate_expiry_timestamp_seconds{kind="host"} - time() < clamp_max(
            (bulkhead_certificate_expiry_timestamp_seconds - bulkhead_certificate_start_timestamp_seconds) / 6,
            30 * 86400
          )
        for: 5m
        labels: {severity: warning, code: certificate_expiring}
        annotations:
          summary: The certificate of {{ $labels.host }} expires in {{ $value | humanizeDuration }}
          command: bulkhead --environment {{ $labels.environment }} converge
          description: >-
            A host's certificate is in its last 30 days, or in the last sixth of a short lifetime. A converge renews it.
            If you set `pki_certificate`, replace that first. Monitoring itself stops when the certificates expire, and
            so does the heartbeat.
          runbook_url: docs/alerts.md#certificateexpiring

      - alert: CertificateExpired
        expr: bulkhead_certificate_expiry_timestamp_seconds{kind="host"} <= time()
        labels: {severity: critical, code: certificate_expired}
        annotations:
          summary: The certificate of {{ $labels.host }} has expired
          command: bulkhead --environment {{ $labels.environment }} converge
          description: >-
            A host's certificate has expired, so new TLS connections to it fail. That includes new scrapes, so you may
            see HostDown instead. Converge all hosts, without a tier and without `--limit`.
          runbook_url: docs/alerts.md#certificateexpired

      - alert: CAExpiring
        expr: |
          min by (environment) (
            0 < bulkhead_certificate_expiry_timestamp_seconds{kind="ca"} - time() < clamp_max(
              (bulkhead_certificate_expiry_timestamp_seconds - bulkhead_certificate_start_timestamp_seconds) / 6,
              90 * 86400
            )
          )
        for: 5m
        labels: {severity: warning, code: ca_expiring}
        annotations:
          summary: The CA certificate expires in {{ $value | humanizeDuration }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            The CA certificate is in its last 90 days, or in the last sixth of a short lifetime. Renew it as
            docs/certificates.md describes; there is no downtime.
          runbook_url: docs/alerts.md#caexpiring

      - alert: CAExpired
        expr: min by (environment) (bulkhead_certificate_expiry_timestamp_seconds{kind="ca"}) <= time()
        labels: {severity: critical, code: ca_expired}
        annotations:
          summary: The CA certificate has expired
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            The CA certificate has expired, so new TLS connections between hosts fail. Renew it as docs/certificates.md
            describes, then converge.
          runbook_url: docs/alerts.md#caexpired
