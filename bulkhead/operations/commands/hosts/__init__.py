"""`bulkhead host.add`, `host.replace` and `host.remove`: survey.py reads, plan.py decides, run.py acts."""
