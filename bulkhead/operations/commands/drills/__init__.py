"""Failover drills: inject a fault into a load balancer under load, and measure the impact on clients."""
