"""What `bulkhead status` does for each tier. Its tier.py has the entry for catalog.py."""
