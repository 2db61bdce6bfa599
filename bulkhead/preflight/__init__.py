"""Checks that run before any host is changed. `check.py` runs them.

Each module is a group of rules: functions from a Cluster (plain data) to a list of problems.
"""
