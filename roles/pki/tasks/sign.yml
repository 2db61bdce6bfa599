---
# Signs the request __pki_csr, if there is one and it asks for __pki_csr_names. The result is in __pki_signed.
- name: Parse the certificate signing request
  community.crypto.openssl_csr_info:
    content: "{{ __pki_csr }}"
  when: __pki_csr | length > 0
  delegate_to: localhost
  become: false
  vars: {ansible_become: false}
  register: __pki_asked

# A compromised host could request the name of another host, or a CA certificate.
- name: Check that the request has only the host's own names
  ansible.builtin.assert:
    that:
      - __pki_asked.subject_ordered == [['commonName', __pki_csr_names[0]]]
      - __pki_asked_names | sort == __pki_csr_names | sort
      - __pki_asked.basic_constraints == ['CA:FALSE']
      - __pki_asked.key_usage == ['Digital Signature']
      - __pki_asked.extended_key_usage | sort == ['TLS Web Client Authentication', 'TLS Web Server Authentication']
      - __pki_asked.extensions_by_oid | length == 4
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: refused to sign the certificate. The node requests {{ __pki_asked_names | join(', ') }}
      ({{ __pki_asked.basic_constraints | default('no constraints', true) }}), but its pki_names are
      {{ __pki_csr_names | join(', ') }}. If pki_names is correct, the node may be compromised.
  when: __pki_csr | length > 0

- name: Sign the certificate on the controller
  community.crypto.x509_certificate_pipe:
    provider: ownca
    csr_content: "{{ __pki_csr }}"
    ownca_content: "{{ __pki_issuer }}"
    ownca_privatekey_content: "{{ pki_second_ca_key if __pki_key_is_lost else pki_ca_key }}"
    ownca_not_before: "-1h" # for hosts with a slow clock
    ownca_not_after: "+{{ pki_validity_days }}d"
  when: __pki_csr | length > 0
  delegate_to: localhost
  become: false
  vars: {ansible_become: false}
  no_log: true
  check_mode: false # stores nothing, and the next task needs its result
  changed_when: false # signing stores nothing. The task that installs the certificate reports the change
  register: __pki_signed
