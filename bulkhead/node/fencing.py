"""A host rejects the commands of an operation that is older than the last one it saw (cluster/lock.py)."""

import hashlib

OVERTAKEN = 77  # exit code when a host has seen a later operation

# The host stores the last operation that it saw, as "CLUSTER REVISION". A new epoch restarts revisions.
FENCE = """\
set -e; umask 022; mkdir -p /var/lib/bulkhead; cd /var/lib/bulkhead
format=$(cat format 2>/dev/null || echo 1)
if [ "$format" -gt {format} ]; then echo "format: $format" >&2; exit {overtaken}; fi
exec 9>>fence.lock; flock 9; seen=$(cat fence 2>/dev/null || true)
case $seen in "{cluster} "*)
  if [ "${{seen#* }}" -gt {revision} ]; then
    echo "fence: revision ${{seen#* }} was here" >&2; exit {overtaken}
  fi
esac
if [ "$seen" != "{cluster} {revision}" ]; then echo "{cluster} {revision}" >fence.new; mv fence.new fence; fi
exec 9>&-; cd /; set +e
{command}"""


def cluster_name(cluster_id: str, epoch: str) -> str:
    """Names a sequence of revisions. A digest, because it goes into a shell command."""
    return f"{cluster_id}-{hashlib.sha256(epoch.encode()).hexdigest()[:8]}"
