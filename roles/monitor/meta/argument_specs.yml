---
argument_specs:
  main:
    short_description: Prometheus and Alertmanager, with Bulkhead's alerting rules
    description:
      - docs/monitoring.md describes it.
    options: {}
