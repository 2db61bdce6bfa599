---
application:
  name: forge
  source: examples/forge
  wsgi: forge.wsgi:application
  extensions: [pg_trgm]
