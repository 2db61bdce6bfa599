-- The login of prometheus-postgres-exporter. It has no password: PostgreSQL asks the kernel for the local user.
-- pg_monitor reads statistics and settings, but no table.
SELECT 'CREATE ROLE prometheus' WHERE to_regrole('prometheus') IS NULL \gexec
ALTER ROLE prometheus LOGIN CONNECTION LIMIT 5;
ALTER ROLE prometheus SET statement_timeout = '5s';
GRANT pg_monitor TO prometheus;
-- In the database `postgres`, so that the application's schema stays as it is. The view covers all databases.
CREATE EXTENSION IF NOT EXISTS pg_stat_statements;
