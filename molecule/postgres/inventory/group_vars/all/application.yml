---
application:
  name: forge
  source: examples/forge
  wsgi: forge.wsgi:application
  # A contrib extension, one from a separate package, and one that PostgreSQL loads at startup.
  extensions: [pg_trgm, vector, pg_stat_statements]
