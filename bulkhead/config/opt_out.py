"""The variable opt_out: the safeguards that the operator has decided to do without."""

from collections.abc import Mapping
from typing import Any

VARIABLE = "opt_out"
BACKUP_BUCKET, NOTIFICATIONS = "backup_bucket", "notifications"


def is_required(safeguard: str, variables: Mapping[str, Any]) -> bool:
    """A lab needs none."""
    declined = variables.get(VARIABLE)
    return "lab_name" not in variables and not (isinstance(declined, list) and safeguard in declined)
