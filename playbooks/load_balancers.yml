---
# One load balancer at a time, so that the others keep serving. A configuration that fails on the first one never
# reaches the others.
- name: Load balancers
  hosts: load_balancers
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  pre_tasks:
    - name: Set up ACME, whose certificates HAProxy loads
      ansible.builtin.include_role:
        name: acme
      when: inventory_hostname in acme_load_balancers
  roles:
    - role: pki
      vars: {pki_public_names: "{{ additional_public_names }}"}
    - role: haproxy
    - role: keepalived
      when: cluster_vips | length > 0
  tasks:
    - name: Stop keepalived if the inventory has no VIPs
      ansible.builtin.include_role:
        name: keepalived
        tasks_from: retire.yml
      when: cluster_vips | length == 0
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always

# On all hosts at once: they would vote out one that does not run the service yet.
- name: DNS failover
  hosts: load_balancers
  gather_facts: false
  roles:
    - role: dns_failover
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always

# After all load balancers, because the CA may send its challenge to any of them.
- name: Public certificates
  hosts: load_balancers
  gather_facts: false
  tasks:
    - name: Obtain the certificates, or remove ACME
      ansible.builtin.include_role:
        name: acme
        tasks_from: "{{ 'obtain.yml' if inventory_hostname in acme_load_balancers else 'retire.yml' }}"
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
