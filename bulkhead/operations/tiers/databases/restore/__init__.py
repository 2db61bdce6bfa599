"""The plan and the steps of a point-in-time recovery (PITR), for every command that restores a database."""
