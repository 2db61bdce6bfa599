---
- name: Check the CA, the host's own certificate and the validity
  ansible.builtin.assert:
    that:
      - pki_certificate | length == 0 or pki_private_key | length > 0
      - pki_private_key | length == 0 or pki_certificate | length > 0
      - pki_certificate | length > 0 or pki_ca_key | length > 0 or __pki_key_is_lost
      - pki_renew_before_days < pki_validity_days
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}:
      {{ 'pki_certificate is set without pki_private_key. Set both, or neither.'
         if pki_certificate | length > 0 and pki_private_key | length == 0
         else 'pki_private_key is set without pki_certificate. Set both, or neither.'
         if pki_private_key | length > 0 and pki_certificate | length == 0
         else 'pki_ca_key is empty, so this host\'s certificate cannot be signed. Set it in the environment\'s vault
         (group_vars/all).'
         if pki_ca_key | length == 0 and not __pki_key_is_lost
         else 'pki_renew_before_days (' ~ pki_renew_before_days ~ ') must be less than pki_validity_days ('
         ~ pki_validity_days ~ '). Otherwise every run creates a new certificate.' }}
