"""Releases of the application: their manifest, how they are built, and how they reach the hosts."""
