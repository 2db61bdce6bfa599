"""Divides a host's memory and connections among its tiers and applications."""
