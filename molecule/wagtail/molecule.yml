---
# Empty hosts, on which the test takes a Wagtail site through docs/tutorial.md. A fourth host runs pebble.
scenario:
  name: wagtail
  test_sequence: [create, verify, destroy]
verifier:
  options:
    # Shows the commands, and what visitors notice.
    capture: "no"
