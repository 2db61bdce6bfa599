"""`bulkhead db.import`: moves an existing database into the cluster."""
