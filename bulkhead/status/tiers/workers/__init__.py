"""The status of the worker hosts, their processes and their timers."""
