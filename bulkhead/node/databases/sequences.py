"""SQL that carries sequences over to a database that replaces another, so that no ID is handed out twice.

A queued task, a webhook or a link would otherwise reach a new row with the ID of an undone one.
"""

import json
from collections.abc import Mapping

# For a sequence whose last value is lost. One with a small range skips a hundredth of what is left.
GAP = 10_000_000
# The last values of sequences that the database lacks, until a migration creates them again. As a setting of
# the database, it is in standbys and backups, but not in dumps, and only a superuser can change it.
MISSING = "bulkhead.missing_sequences"

_SEQUENCES = """
    pg_sequence JOIN pg_class ON pg_class.oid = seqrelid WHERE relpersistence <> 't' AND NOT seqcycle"""
_MISSING = f"coalesce(current_setting('{MISSING}', true), '{{}}')::jsonb"
# This and advance() need `search_path = pg_catalog`. It returns JSON; a sequence that was never used has
# null. The key "" has the missing ones.
READ = f"""
    SELECT (jsonb_build_object('', {_MISSING})
        || coalesce(jsonb_object_agg(seqrelid::regclass, pg_sequence_last_value(seqrelid)), '{{}}'))::text
    FROM {_SEQUENCES}"""  # noqa: S608 - constants only
# For the application's role. It never moves a sequence back, so it can run at any time.
RESUME = f"""DO $$
    DECLARE s record; own bigint; is_used boolean;
    BEGIN
        FOR s IN SELECT seqrelid, key AS name, value::bigint AS target,
            CASE WHEN seqincrement > 0 THEN seqmax ELSE seqmin END AS bound
            FROM jsonb_each_text({_MISSING}), {_SEQUENCES}
            AND key = relnamespace::regnamespace || '.' || quote_ident(relname)
            AND pg_has_role(relowner, 'usage')
        LOOP
            EXECUTE 'SELECT last_value, is_called FROM ' || s.name INTO own, is_used;
            IF s.target BETWEEN SYMMETRIC own AND s.bound AND NOT (is_used AND s.target = own) THEN
                PERFORM setval(s.seqrelid, s.target);
            END IF;
        END LOOP;
    END $$"""  # noqa: S608 - constants only


def advance(last_values: Mapping[str, object], gap: int) -> str:
    """The statement for the new database. `gap` applies to sequences that were dropped or restarted."""
    return f"""DO $$
    DECLARE
        known jsonb := convert_from(decode('{json.dumps(last_values).encode().hex()}', 'hex'), 'UTF8');
        missing jsonb := {_MISSING} || coalesce(known -> '', '{{}}') || jsonb_strip_nulls(known - '');
        s record; own numeric; is_used boolean; target numeric;
    BEGIN
        FOR s IN SELECT seqrelid::regclass::text AS name, seqincrement AS step,
            CASE WHEN seqincrement > 0 THEN seqmax ELSE seqmin END AS bound
            FROM {_SEQUENCES}
        LOOP
            missing := missing - s.name;
            EXECUTE 'SELECT last_value, is_called FROM ' || s.name INTO own, is_used;
            CONTINUE WHEN known -> s.name = 'null' AND NOT is_used;
            target := known ->> s.name;
            IF target IS NULL OR target NOT BETWEEN SYMMETRIC own AND s.bound THEN
                target := own + s.step * least({gap}, div(s.bound - own, s.step * 100::numeric));
                CONTINUE WHEN target = own;
            END IF;
            PERFORM setval(s.name, target::bigint);
        END LOOP;
        IF missing <> {_MISSING} THEN
            EXECUTE format('ALTER DATABASE %I SET {MISSING} = %L', current_database(), missing);
        END IF;
    END $$"""  # noqa: S608 - the names are encoded
