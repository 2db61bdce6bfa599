---
# Renews certificates on all hosts at once, before any tier. With expired certificates, the order of the tiers would not
# work: workers reach the database through load balancers, whose health checks need their own certificate. A new host
# gets its first certificate in the play of its tier.
- name: Certificates
  hosts: all:!localhost
  vars: {independent_hosts: true}
  gather_facts: false
  tasks:
    - name: Check whether the host has a certificate
      ansible.builtin.stat:
        path: "{{ pki_directory }}/node.crt"
        get_checksum: false
        get_mime: false
        get_attributes: false
      register: __certificates_file
      tags: pki

    - name: Renew the certificate if it is due
      ansible.builtin.include_role:
        name: pki
        apply: {tags: pki}
      vars: {pki_public_names: "{{ additional_public_names }}"}
      when: __certificates_file.stat.exists
      tags: pki
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
