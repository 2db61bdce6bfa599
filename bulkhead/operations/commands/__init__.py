"""The commands that change or inspect a cluster. Each imports only the entry points of the others."""
