---
# For hosts that fail independently of the load balancers.
- name: Write the witness and its unit
  bulkhead_files:
    files:
      - "{{ {'address-witness': 'Restart the witness'} | node_programs }}"
      - path: /etc/systemd/system/bulkhead-address-witness.service
        template: bulkhead-address-witness.service.j2
        mode: "0644"
        notify: Restart the witness
  register: __keepalived_witness_files

- name: Start the witness
  bulkhead_service:
    name: bulkhead-address-witness.service
    enabled: true
    state: started
  when: not __keepalived_witness_unwritten
  register: __keepalived_witnessing
