"""Commands for an operator's project and the lab. They need no running cluster."""
