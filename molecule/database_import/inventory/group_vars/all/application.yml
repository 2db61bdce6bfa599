---
application:
  name: forge
  source: examples/forge
  wsgi: forge.wsgi:application
  extensions: [pg_trgm]
  collation: und  # db.import changes the order of the source, C, only if this names it
