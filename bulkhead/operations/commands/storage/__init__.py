"""`bulkhead volumes`: the filers' volumes and their repositories."""
