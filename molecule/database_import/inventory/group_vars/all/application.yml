---
application:
  name: forge
  source: examples/forge
  wsgi: forge.wsgi:application
  collation: und
  extensions: [pg_trgm]
