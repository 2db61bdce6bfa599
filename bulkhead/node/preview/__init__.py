"""Previews of branches, on the one host that has their slots (ADR 60)."""
