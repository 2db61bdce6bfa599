---
# The record is stored on the hosts. Commands pass a new one, or the current one for a run with --limit.
fencing_record: {}
