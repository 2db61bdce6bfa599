"""What `bulkhead status` reads on a cache host."""

from __future__ import annotations

import json
from typing import Any

from bulkhead.node import launch
from bulkhead.node.instance import SUFFIX
from bulkhead.node.probing import Settings, output


def cache(_settings: Settings) -> Any:
    program = "/usr/local/lib/bulkhead/valkey-member" + _settings.get("suffix", SUFFIX)
    return json.loads(output(*launch.command(program), "status"))
