---
# Required, and set by inventories/shared/group_vars/load_balancers/acme.yml: acme_environment and acme_load_balancers.

# Off, because it accepts the CA's terms of service and publishes the names in certificate transparency logs.
acme_enabled: false
# One certificate for each name, so that a name without DNS does not block the others.
acme_names: "{{ all_public_names | default(public_names) + previews_names | default([]) }}"

# HAProxy serves it for names that have no certificate from the CA yet.
acme_fallback_certificate: "{{ pki_directory }}/node.crt"
acme_directory_url: https://acme-v02.api.letsencrypt.org/directory
acme_email: ""
# `bulkhead secrets` generates it. Preflight requires it if ACME is enabled.
acme_account_key: ""

# For private CAs, and for those that require an external account.
acme_ca_certificate: ""
acme_eab_key_id: ""
acme_eab_hmac_key: ""

# Keeps a name whose DNS is not ready from using up the CA's limit of failed validations.
acme_self_check: true

# Without a provider, the challenge is HTTP-01, which needs no credentials on the hosts.
acme_dns_provider: ""
acme_dns_credentials: {}
acme_dns_script: ""

# Empty: the CA's defaults.
acme_profile: ""
acme_preferred_chain: ""

acme_lego_options: []
# The lego in Debian 13 does not support ARI, whose renewals are exempt from rate limits. Empty: the host's own mirror.
acme_backports_url: ""
