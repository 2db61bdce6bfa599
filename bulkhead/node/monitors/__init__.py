"""Programs for the monitors."""
