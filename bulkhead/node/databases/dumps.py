"""What `db.copy` and previews leave out of a dump."""

# pg_dump has no roles. The schema bulkhead_import belongs to a running import.
DUMP_OPTIONS = (
    "--format=custom --compress=zstd:1 --no-privileges --no-publications --no-subscriptions"
    " --no-security-labels --exclude-schema=bulkhead_import"
)
