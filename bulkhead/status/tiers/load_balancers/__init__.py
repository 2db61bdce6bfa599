"""The status of the load balancers and their addresses."""
