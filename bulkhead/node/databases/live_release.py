"""The statements that record the live release (operations/releases/store/live_release.py)."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping

# Adds a row unless the latest has this release. Details that the controller lacks come from earlier rows.
RECORD = """\
SELECT pg_is_in_recovery() AS standby \\gset
\\if :standby
\\quit
\\endif
SET client_min_messages = warning;
CREATE SCHEMA IF NOT EXISTS bulkhead;
CREATE TABLE IF NOT EXISTS bulkhead.releases
    (since timestamptz PRIMARY KEY, id text NOT NULL, commit text, lock_name text, lock text);
WITH given AS (
    SELECT * FROM json_populate_record(NULL::bulkhead.releases,
                                       convert_from(decode('{row}', 'base64'), 'UTF8')::json)
), earlier AS (SELECT * FROM bulkhead.releases WHERE id = (SELECT id FROM given) ORDER BY since DESC LIMIT 1)
INSERT INTO bulkhead.releases
SELECT clock_timestamp(), id, coalesce(nullif(given.commit, ''), earlier.commit, ''),
       coalesce(nullif(given.lock_name, ''), earlier.lock_name, ''),
       coalesce(nullif(given.lock, ''), earlier.lock, '')
FROM given LEFT JOIN earlier USING (id)
WHERE id IS DISTINCT FROM (SELECT id FROM bulkhead.releases ORDER BY since DESC LIMIT 1);
\\echo recorded
"""


def recording(row: Mapping[str, str], table: str) -> str:
    encoded = base64.b64encode(json.dumps(row).encode()).decode()
    return RECORD.replace("bulkhead.releases", table).format(row=encoded)
