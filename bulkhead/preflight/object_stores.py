"""The object store has enough hosts, and the application can use it."""

from collections.abc import Iterator

from bulkhead.config.problem import Problem, listed
from bulkhead.config.uploads import COPIES, GROUP, needs_directory, stored_volume
from bulkhead.preflight.cluster import Cluster


def check(cluster: Cluster) -> Iterator[Problem]:
    hosts = cluster.group(GROUP)
    if 0 < len(hosts) < COPIES:
        yield Problem(
            f"group {cluster.group_name(GROUP)}",
            f"the object store needs at least {COPIES} hosts, not {len(hosts)} ({listed(hosts)})",
            str(len(hosts)),
            "Add hosts, or remove the group and keep the uploads on a volume (docs/files.md).",
        )
    media = cluster.variable("application").get("media") if cluster.application else None
    volume = stored_volume(media, cluster.variable("volumes"), cluster.variable("uploads_s3"), hosts)
    if media and volume and needs_directory(media):
        hint = f"Add the volume {volume} to `volumes`, or see docs/files.md, What does not work."
        if cluster.whole:
            hint = (
                "Only the first application can have a volume. If production does not use the directory, "
                "remove that field from `media` (docs/files.md, What does not work)."
            )
        yield Problem(
            cluster.at("media"),
            "the application needs a directory for its uploads, and the object store has none",
            volume,
            hint,
        )
