"""Programs that run on hosts. They may use Debian's Python packages (ADR 57), but nothing else of Bulkhead.

They reach a host as one archive (cluster/archive.py). Roles install it with the filter `node_programs`.
"""
