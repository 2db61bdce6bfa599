---
# An operator's own rules. The tests raise them with a text file of the node exporter.
groups:
  - name: custom
    rules:
      - alert: CustomWarning
        expr: custom_alarm{severity="warning"} > 0
        annotations: &annotations
          summary: "Alarm {{ $labels.code }} <!channel> & more"
          command: bulkhead status
          runbook_url: https://example.com/runbook#custom
      - alert: CustomOutage
        expr: custom_alarm{severity="critical"} > 0
        annotations: *annotations
