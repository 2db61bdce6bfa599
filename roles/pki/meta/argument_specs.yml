---
argument_specs:
  main:
    short_description: A host's key, its certificate and the CAs it trusts
    description:
      - Each host generates its private key, which never leaves it. The controller signs the host's request, after
        checking that it contains only the host's own names.
      - Notifies C(node certificate changed) after a change. Roles of services that use the certificate have a handler
        that listens to it and reloads. List this role before them in the same play.
      - After a renewal, it also reloads the host's running services of other tiers.
    options:
      pki_ca_certificate:
        type: str
        required: true
        description: Certificate of the cluster's CA, self-signed, in PEM format.
      pki_ca_key:
        type: str
        default: ""
        no_log: true
        description: Private key of the CA in PEM format, without a passphrase. From the environment's vault.
      pki_names:
        type: list
        elements: str
        default: "{{ [inventory_hostname, node_address] + pki_alternative_names }}"
        description: Names and addresses in the certificate. The first is its subject.
      pki_alternative_names:
        type: list
        elements: str
        default: []
        description: Additional names and addresses that clients use for the host, such as virtual IPs.
      pki_public_names:
        type: list
        elements: str
        default: []
        description: Names that only a second certificate has, in the subdirectory C(public). The plays set it.
      pki_validity_days:
        type: int
        default: 820
        description: Validity of new certificates, in days.
      pki_renew_before_days:
        type: int
        default: "{{ 730 if pki_validity_days | int == 820 else 90 }}"
        description: The next run replaces a certificate with fewer days left. Less than the validity.
      pki_trusted_certificates:
        type: list
        elements: str
        default: []
        description: Additional CAs to trust, each in PEM format.
      pki_second_ca_key:
        type: str
        default: ""
        no_log: true
        description: Key of the second CA. It signs for new hosts while C(pki_ca_key) is lost.
      pki_second_ca_certificate:
        type: str
        default: ""
        description: The other CA while the cluster's is replaced.
      pki_certificate:
        type: str
        default: ""
        description: Your own certificate for this host, with its intermediates, in PEM format. Needs pki_private_key.
      pki_private_key:
        type: str
        default: ""
        no_log: true
        description: Private key of your own certificate in PEM format, without a passphrase.
      pki_group:
        type: str
        default: bulkhead-pki
        description: Group that can read the host's key.
      pki_directory:
        type: str
        default: /etc/bulkhead/pki
        description: Directory with ca.crt, node.crt and node.key.
