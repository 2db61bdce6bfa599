"""`bulkhead db.restore`, `db.drill` and `db.copy`."""
