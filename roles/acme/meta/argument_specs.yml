---
argument_specs:
  main:
    short_description: Public certificates from an ACME CA, renewed on the load balancers.
    description:
      - Runs before role haproxy, which loads the certificates. `obtain.yml` runs once all load balancers can respond
        to a challenge.
      - See docs/certificates.md.
    options:
      acme_enabled:
        type: bool
        default: false
        description: Whether to obtain certificates. This accepts the CA's terms of service.
      acme_environment:
        type: str
        required: true
        description: Name of the environment, by which the self-check recognizes its load balancers.
      acme_load_balancers:
        type: list
        elements: str
        required: true
        description: Inventory names of the hosts that obtain certificates.
      acme_names:
        type: list
        elements: str
        default: "{{ all_public_names | default(public_names) + previews_names | default([]) }}"
        description: DNS names, with one certificate for each. Wildcards need acme_dns_provider.
      acme_fallback_certificate:
        type: path
        default: "{{ pki_directory }}/node.crt"
        description: The certificate for names that have none from the CA yet.
      acme_directory_url:
        type: str
        default: https://acme-v02.api.letsencrypt.org/directory
        description: URL of the CA's ACME directory.
      acme_email:
        type: str
        default: ""
        description: Contact address, sent when the account is registered.
      acme_account_key:
        type: str
        default: ""
        no_log: true
        description: P-256 key of the account in PEM format. All load balancers share it.
      acme_ca_certificate:
        type: str
        default: ""
        description: Root certificates in PEM format, trusted for the directory and for the issued certificates.
      acme_eab_key_id:
        type: str
        default: ""
        description: Key ID of an external account binding.
      acme_eab_hmac_key:
        type: str
        default: ""
        no_log: true
        description: HMAC key of an external account binding.
      acme_self_check:
        type: bool
        default: true
        description: Whether a load balancer tests the HTTP-01 challenge itself before it contacts the CA.
      acme_dns_provider:
        type: str
        default: ""
        description: Code of one of lego's DNS providers. With it, all names use DNS-01.
      acme_dns_credentials:
        type: dict
        default: {}
        no_log: true
        description: Environment variables of the DNS provider.
      acme_dns_script:
        type: str
        default: ""
        description: Contents of the script that the provider `exec` runs. Every user on the host can read it.
      acme_profile:
        type: str
        default: ""
        description: Certificate profile of the CA, such as `tlsserver`. Applies from the next renewal.
      acme_preferred_chain:
        type: str
        default: ""
        description: Common name of the root whose chain to serve, if the CA offers it. Applies from the next renewal.
      acme_lego_options:
        type: list
        elements: str
        default: []
        description: Additional global options for lego, such as `--key-type=rsa2048`.
      acme_backports_url:
        type: str
        default: ""
        description: Debian mirror for lego, on hosts whose sources lack trixie-backports. Empty uses the host's own.
