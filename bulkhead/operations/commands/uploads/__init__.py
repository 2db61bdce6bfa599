"""`bulkhead uploads.import`."""
