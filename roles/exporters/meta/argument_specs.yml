---
argument_specs:
  main:
    short_description: The exporters that the monitors scrape
    description:
      - docs/monitoring.md describes it.
    options: {}
