"""Reads Ansible's inventory: its files, listing, values and variables."""
