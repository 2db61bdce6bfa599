"""`bulkhead dashboard`: alerts and charts in the operator's browser, and the same panels for Grafana."""
