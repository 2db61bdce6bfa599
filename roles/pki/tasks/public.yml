---
# Only HAProxy reads this certificate. It comes before the host's own, whose renewal reloads HAProxy in any play.
- name: Create the key of the public certificate, and request one if needed
  node_certificate:
    state: requested
    directory: "{{ pki_directory }}/public"
    group: root
    names: "{{ __pki_public_names }}"
    authority: "{{ __pki_issuer }}"
    trusted: "{{ __pki_trusted }}"
    replacing_ca: "{{ pki_second_ca_certificate | length > 0 }}"
    renew_before_days: "{{ pki_renew_before_days }}"
  register: __pki_public_request

- name: Sign the request for the public certificate
  ansible.builtin.import_tasks: sign.yml
  vars:
    __pki_csr: "{{ __pki_public_request.csr }}"
    __pki_csr_names: "{{ __pki_public_names }}"

- name: Install the public certificate
  node_certificate:
    state: installed
    directory: "{{ pki_directory }}/public"
    group: root
    certificate: "{{ __pki_signed.certificate }}"
    trusted: "{{ __pki_trusted }}"
    keep_previous: false
  when: __pki_public_request.csr | length > 0
  notify: node certificate changed
