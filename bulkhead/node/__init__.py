"""Programs that run on hosts. They use only Python's standard library: the rest of Bulkhead is not installed
there.

They reach a host as one archive (cluster/archive.py). Roles install it with the filter `node_programs`.
"""
