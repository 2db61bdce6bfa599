"""Stores releases, and distributes them to the hosts."""
