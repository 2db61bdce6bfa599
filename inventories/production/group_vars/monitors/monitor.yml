---
# Where alerts go (docs/monitoring.md). Until there is a receiver, `bulkhead status` reports that alerts reach no one.
# Put each receiver's URL or SMTP password into secrets.yml, as `monitor_secrets: {chat: https://...}`.
monitor_receivers: {}
# monitor_receivers:
#   chat: {kind: slack}
#   team: {kind: email, to: [ops@example.org], sender: alerts@example.org, server: smtp.example.org, user: alerts}
#   pager: {kind: webhook, severity: critical}
#   watchdog: {kind: heartbeat}
