"""`bulkhead converge`: brings the hosts in line with the inventory."""
