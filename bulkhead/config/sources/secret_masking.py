"""Keeps Ansible from masking ordinary words as secrets.

Ansible masks a secret wherever it appears, however short it is. It takes for secrets all values of a vault,
and all parts of a role's `no_log` argument. A setting of `1` would turn the host `db1` into `db$REDACTED$`.
"""

import functools
from types import SimpleNamespace

from ansible.module_utils._internal._secrets import _secret_masker
from ansible.module_utils.common import arg_spec

SHORTEST_SECRET = 8


@functools.cache
def limit_masking() -> None:
    # On the controller, this validates only roles, whose arguments mix passwords with hosts and paths.
    arg_spec._secrets = SimpleNamespace(register_secrets=lambda _values: None)
    spans = _secret_masker._matcher.spans
    _secret_masker._matcher.spans = lambda text: [
        (start, end) for start, end in spans(text) if end - start >= SHORTEST_SECRET
    ]
