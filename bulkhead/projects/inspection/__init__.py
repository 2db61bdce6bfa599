"""`bulkhead app.inspect`: describes a Django project from its files, without running any of its code."""
