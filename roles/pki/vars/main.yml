---
__pki_given: "{{ pki_certificate | length > 0 }}"
__pki_trusted: "{{ (__pki_authorities + pki_trusted_certificates) | map('trim') | join('\n') ~ '\n' }}"
# Sorted, so that nothing restarts when the two change places.
__pki_authorities: "{{ [pki_ca_certificate, pki_second_ca_certificate] | select | sort }}"
__pki_names: "{{ pki_names | map('lower') | unique }}"
__pki_only_public_names: "{{ pki_public_names | map('lower') | unique | reject('in', __pki_names) }}"
__pki_public_names: "{{ __pki_names + __pki_only_public_names }}"
__pki_asked_names: "{{ __pki_asked.subject_alt_name | default([], true) | map('regex_replace', '^(DNS|IP):', '') }}"
# After `bulkhead secrets.recover`, hosts keep their certificates until all trust the second CA. It signs for new hosts.
__pki_key_is_lost: "{{ pki_ca_key | length == 0 and pki_second_ca_key | length > 0 }}"
__pki_issuer: "{{ pki_second_ca_certificate if __pki_key_is_lost else pki_ca_certificate }}"
