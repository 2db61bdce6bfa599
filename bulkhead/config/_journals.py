"""Which host keeps a copy of which host's journal (role journal_upload)."""

from collections.abc import Iterable


def receivers(hosts: Iterable[str]) -> dict[str, str]:
    """By sender. In a ring, each host stores one copy however large the cluster is."""
    names = sorted(set(hosts) - {"localhost"})
    return dict(zip(names, [*names[1:], *names[:1]], strict=True)) if len(names) > 1 else {}
