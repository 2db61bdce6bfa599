"""Bulkhead's library: the application's schema, the checks before a run, and the operations on a cluster."""

__version__ = "0.6.0"
# The format of the data on hosts, stored as /var/lib/bulkhead/format. Raise it when an older version would
# misread that data: it then refuses the host. 0.1.0 is format 1, without a file.
# Only a cluster with several applications has format 2.
FORMAT = 2
