---
# Its commands are in the release that the tests write (tests/environments.py).
application:
  name: shop
  source: shop
  wsgi: shop:application
  # Only a superuser can create it. It needs `cube`.
  extensions: [earthdistance]
  collation: sv
  pooling: transaction
  processes:
    mailer: {command: [python, mailer.py], memory_megabytes: 64, drain_deadline_seconds: 10}
  timers:
    reminders: {command: [python, mailer.py, once], every_seconds: 5, memory_megabytes: 64}
application_environment: {}
# Several scenarios may share two cores.
processes_start_deadline_seconds: 240
