---
# One round trip if the certificate is valid, otherwise two, because the controller signs it. A certificate that an
# earlier play of this run has renewed counts as a change, so that the handlers of this play run too.
- name: Create the group and the key, and request a certificate if needed
  node_certificate:
    state: requested
    directory: "{{ pki_directory }}"
    group: "{{ pki_group }}"
    names: "{{ __pki_names }}"
    authority: "{{ pki_ca_certificate }}"
    trusted: "{{ __pki_trusted }}"
    replacing_ca: "{{ pki_second_ca_certificate | length > 0 }}"
    keep_valid: "{{ __pki_key_is_lost }}"
    renew_before_days: "{{ pki_renew_before_days }}"
  when: not __pki_given
  register: __pki_request
  changed_when: __pki_request is changed or __pki_renewed | default(false)
  notify: node certificate changed

# Faster than a condition in each of the next tasks, because a skipped task still costs a process on the controller.
- name: Skip the rest if the certificate is valid
  ansible.builtin.meta: end_role
  when: not __pki_given and __pki_request.current

- name: Parse the certificate signing request
  community.crypto.openssl_csr_info:
    content: "{{ __pki_request.csr }}"
  when: __pki_request.csr | default('') | length > 0
  delegate_to: localhost
  become: false
  vars: {ansible_become: false}
  register: __pki_asked

# A compromised host could request the name of another host, or a CA certificate.
- name: Check that the request has only the host's own names
  ansible.builtin.assert:
    that:
      - __pki_asked.subject_ordered == [['commonName', __pki_names[0]]]
      - __pki_asked_names | sort == __pki_names | sort
      - __pki_asked.basic_constraints == ['CA:FALSE']
      - __pki_asked.key_usage == ['Digital Signature']
      - __pki_asked.extended_key_usage | sort == ['TLS Web Client Authentication', 'TLS Web Server Authentication']
      - __pki_asked.extensions_by_oid | length == 4
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: refused to sign the certificate. The node requests {{ __pki_asked_names | join(', ') }}
      ({{ __pki_asked.basic_constraints | default('no constraints', true) }}), but its pki_names are
      {{ __pki_names | join(', ') }}. If pki_names is correct, the node may be compromised.
  when: __pki_request.csr | default('') | length > 0

- name: Sign the certificate on the controller
  community.crypto.x509_certificate_pipe:
    provider: ownca
    csr_content: "{{ __pki_request.csr }}"
    ownca_content: "{{ pki_second_ca_certificate if __pki_key_is_lost else pki_ca_certificate }}"
    ownca_privatekey_content: "{{ pki_second_ca_key if __pki_key_is_lost else pki_ca_key }}"
    ownca_not_before: "-1h" # for hosts with a slow clock
    ownca_not_after: "+{{ pki_validity_days }}d"
  when: __pki_request.csr | default('') | length > 0
  delegate_to: localhost
  become: false
  vars: {ansible_become: false}
  no_log: true
  check_mode: false # stores nothing, and the next task needs its result
  changed_when: false # the next task reports the change
  register: __pki_signed

- name: Install the certificate and the trusted CAs
  node_certificate:
    state: installed
    directory: "{{ pki_directory }}"
    group: "{{ pki_group }}"
    certificate: "{{ pki_certificate if __pki_given else __pki_signed.certificate | default(omit) }}"
    private_key: "{{ pki_private_key if __pki_given else omit }}"
    trusted: "{{ __pki_trusted }}"
  register: __pki_installed
  changed_when: __pki_installed is changed or __pki_renewed | default(false)
  notify: node certificate changed

- name: Skip the rest unless a certificate was replaced
  ansible.builtin.meta: end_role
  when: not __pki_installed.pending | default(false)

- name: Reload the host's services of all tiers
  certificate_reload:
    directory: "{{ pki_directory }}"
    host: "{{ inventory_hostname }}"
  register: __pki_reloaded
  notify: node certificate changed

- name: Remember the renewal for later plays
  ansible.builtin.set_fact:
    __pki_renewed: true
    __pki_affects_application: "{{ __pki_reloaded.affects_application or __pki_affects_application | default(false) }}"
