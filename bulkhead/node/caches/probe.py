"""What `bulkhead status` reads on a cache host."""

from __future__ import annotations

import json
from typing import Any

from bulkhead.node.instance import SUFFIX
from bulkhead.node.probing import Settings, output


def cache(_settings: Settings) -> Any:
    return json.loads(
        output("/usr/local/lib/bulkhead/valkey-member" + _settings.get("suffix", SUFFIX), "status")
    )
