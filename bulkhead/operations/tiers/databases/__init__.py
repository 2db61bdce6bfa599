"""Database hosts: switchovers, membership and restores."""
