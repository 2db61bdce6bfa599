---
# For a load balancer that had VIPs. The packages stay.
- name: Check whether keepalived is configured
  ansible.builtin.stat:
    path: /etc/keepalived/keepalived.conf
    get_checksum: false
    get_mime: false
    get_attributes: false
  register: __keepalived_configuration

- name: Remove the VIPs
  when: __keepalived_configuration.stat.exists
  block:
    - name: List the units
      ansible.builtin.service_facts:

    - name: Stop and disable the units
      ansible.builtin.systemd_service:
        name: "{{ item }}"
        state: stopped
        enabled: false
      loop:
        - bulkhead-lb-invariants.timer
        - keepalived.service
        - bulkhead-address-guard.service
        - bulkhead-cloud-addresses.service
        - bulkhead-hand-over.service
      when: item != 'bulkhead-cloud-addresses.service' or item in ansible_facts.services

    - name: Delete the metrics, secrets and configuration
      bulkhead_files:
        files:
          - path: "{{ __keepalived_script_files }}"
            absent: true
          - path: ["{{ __keepalived_metrics }}/bulkhead-load-balancer.prom", /etc/keepalived/keepalived.conf]
            absent: true
