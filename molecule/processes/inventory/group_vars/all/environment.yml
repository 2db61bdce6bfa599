---
environment_name: processes
internal_network: 198.18.24.0/24
node_memory_megabytes: 768
virtual_addresses:
  - {name: internal, address: 198.18.24.41, kind: internal, owner: db1}
# The commands are in the releases that the tests write (tests/nodes.py).
application:
  name: example
  source: molecule/processes
  wsgi: example:application
  processes:
    # The second argument checks that special characters reach the command unchanged.
    events: {command: [python, run.py, 'a "b" $c %i'], copies: 2, memory_megabytes: 64, drain_deadline_seconds: 10}
    bot: {command: [python, run.py, bot], single: true, memory_megabytes: 64, drain_deadline_seconds: 10}
  timers:
    tick: {command: [python, tick.py], every_seconds: 5, memory_megabytes: 64}
    never: {command: [python, tick.py], cron: "0 0 29 2 *", missed: catch_up}
application_environment: {}
# Several scenarios may share two cores.
processes_start_deadline_seconds: 240
# Stands in for a metadata service, which no test may contact.
release_denied_addresses: [198.18.24.254]
