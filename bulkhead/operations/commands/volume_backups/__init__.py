"""Volume backups: take one now, restore, and test the restore."""
