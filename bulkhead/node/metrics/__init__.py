"""bulkhead-metrics.service: facts that no exporter has, as a text file for the node exporter."""
