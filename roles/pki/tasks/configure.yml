---
- name: Issue the public certificate
  ansible.builtin.include_tasks: public.yml
  when: pki_public_names | length > 0

# One round trip if the certificate is valid, otherwise two, because the controller signs it. A certificate that an
# earlier play of this run has renewed counts as a change, so that the handlers of this play run too.
- name: Create the group and the key, and request a certificate if needed
  node_certificate:
    state: requested
    directory: "{{ pki_directory }}"
    group: "{{ pki_group }}"
    names: "{{ __pki_names }}"
    kept_names: "{{ __pki_only_public_names }}" # HAProxy may not have changed to the public certificate yet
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

- name: Sign the request
  ansible.builtin.import_tasks: sign.yml
  vars:
    __pki_csr: "{{ __pki_request.csr | default('') }}"
    __pki_csr_names: "{{ __pki_names + __pki_only_public_names | intersect(__pki_request.kept_names | default([])) }}"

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
