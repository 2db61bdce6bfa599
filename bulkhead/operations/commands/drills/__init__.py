"""Drills: reboot hosts or break a load balancer under load, and measure the impact on clients."""
