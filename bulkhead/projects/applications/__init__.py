"""`bulkhead app.add`, `app.remove` and `app.delete`."""
