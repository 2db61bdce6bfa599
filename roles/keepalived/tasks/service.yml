---
# Must run before addresses move here: conntrack must see each connection from its start.
- name: Load the hand-over rules at each boot
  bulkhead_service:
    name: bulkhead-hand-over.service
    enabled: true
    state: started
  when: not __keepalived_unwritten
  register: __keepalived_rules

- name: Start the address guard
  bulkhead_service:
    name: bulkhead-address-guard.service
    enabled: true
    state: started
  when: not __keepalived_unwritten
  register: __keepalived_guarding

- name: Start keepalived
  bulkhead_service:
    name: keepalived.service
    enabled: true
    state: started
  when: not __keepalived_bare
  register: __keepalived_start

- name: Start the timer that checks the VIPs every minute
  bulkhead_service:
    name: bulkhead-lb-invariants.timer
    enabled: true
    state: started
  when: not __keepalived_unwritten
  register: __keepalived_timed
