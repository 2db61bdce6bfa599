"""`bulkhead logs`: the journals of all hosts, merged by time."""
