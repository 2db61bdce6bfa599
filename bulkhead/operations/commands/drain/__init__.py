"""Drains and undrains application servers, worker hosts and load balancers."""
