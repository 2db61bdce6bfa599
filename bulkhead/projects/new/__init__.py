"""`bulkhead new`: creates a project from its hosts and its application."""
