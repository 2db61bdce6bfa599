"""Programs for hosts of the object store."""
