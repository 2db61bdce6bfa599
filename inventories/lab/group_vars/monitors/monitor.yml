---
# lab/webhook runs on each monitor and logs what it receives. Elsewhere, the URLs belong in the vault.
monitor_receivers:
  webhook: {kind: webhook}
  heartbeat: {kind: heartbeat}
monitor_secrets:
  webhook: http://127.0.0.1:9099/alerts
  heartbeat: http://127.0.0.1:9099/heartbeat

monitor_retention_megabytes: 512
