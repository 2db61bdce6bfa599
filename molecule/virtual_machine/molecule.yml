---
# The tutorial for one host, on a virtual machine with Debian's kernel. The tests start it; the lab only runs pebble.
scenario:
  name: virtual_machine
  test_sequence: [create, verify, destroy]
verifier:
  options:
    # Each test continues with the machine of the one before.
    exitfirst: true
    # Shows the commands and their times.
    capture: "no"
