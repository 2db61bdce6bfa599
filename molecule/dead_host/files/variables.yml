---
dns_failover_provider: rfc2136  # tests/name_service.py generates its key

# lab/webhook
monitor_receivers:
  team: {kind: webhook}
  pager: {kind: pagerduty, url: "http://127.0.0.1:9099/pagerduty"}
monitor_secrets:
  team: http://127.0.0.1:9099/alerts
  pager: integration-key
