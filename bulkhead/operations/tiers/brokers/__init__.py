"""Brokers: drains and membership."""
