"""SQL that carries sequences over to a database that replaces another, so that no ID is handed out twice.

A queued task, a webhook or a link would otherwise reach a new row with the ID of an undone one.
"""

import json
from collections.abc import Mapping

# For a sequence whose last value is lost. One with a small range skips a hundredth of what is left.
GAP = 10_000_000

_SEQUENCES = """
    pg_sequence JOIN pg_class ON pg_class.oid = seqrelid WHERE relpersistence <> 't' AND NOT seqcycle"""
# Both need `search_path = pg_catalog`. This one returns JSON; a sequence that was never used has null.
READ = f"""
    SELECT coalesce(json_object_agg(seqrelid::regclass, pg_sequence_last_value(seqrelid)), '{{}}')::text
    FROM {_SEQUENCES}"""  # noqa: S608 - constants only


def advance(last_values: Mapping[str, int | None], gap: int) -> str:
    """The statement for the new database. `gap` applies to sequences that were dropped or restarted."""
    return f"""DO $$
    DECLARE
        known jsonb := convert_from(decode('{json.dumps(last_values).encode().hex()}', 'hex'), 'UTF8');
        s record; own numeric; is_used boolean; target numeric;
    BEGIN
        FOR s IN SELECT seqrelid::regclass::text AS name, seqincrement AS step,
            CASE WHEN seqincrement > 0 THEN seqmax ELSE seqmin END AS bound
            FROM {_SEQUENCES}
        LOOP
            EXECUTE 'SELECT last_value, is_called FROM ' || s.name INTO own, is_used;
            CONTINUE WHEN known -> s.name = 'null' AND NOT is_used;
            target := known ->> s.name;
            IF target IS NULL OR target NOT BETWEEN SYMMETRIC own AND s.bound THEN
                target := own + s.step * least({gap}, div(s.bound - own, s.step * 100::numeric));
                CONTINUE WHEN target = own;
            END IF;
            PERFORM setval(s.name, target::bigint);
        END LOOP;
    END $$"""  # noqa: S608 - the names are encoded
