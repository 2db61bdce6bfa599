---
# An operator's own rules. The tests raise them with a text file of the node exporter.
groups:
  - name: custom
    rules:
      - alert: CustomWarning
        expr: custom_alarm{severity="warning"} > 0
        labels: {code: custom_warning}
        annotations: &annotations
          summary: "Alarm {{ $labels.name }} <!channel> & more"
          command: bulkhead status
          runbook_url: https://example.com/runbook#custom
      - alert: CustomOutage
        expr: custom_alarm{severity="critical"} > 0
        labels: {code: custom_outage}
        annotations: *annotations
