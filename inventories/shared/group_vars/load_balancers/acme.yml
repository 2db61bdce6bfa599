---
# Variables of role acme. acme_enabled is not set here, because this file would override an environment's value.
acme_environment: "{{ environment_name }}"
acme_fallback_certificate: "{{ haproxy_fallback_certificate }}"
acme_load_balancers: >-
  {{ [] if not acme_enabled | default(false)
     else groups[load_balancers_group] if cluster_vips else public_load_balancers | map(attribute='name') }}

# HAProxy's ACME settings. Preflight reports a missing key.
haproxy_acme: >-
  {{ {'directory': '/etc/bulkhead/acme', 'environment': acme_environment,
      'thumbprint': '' if acme_dns_provider | default('') else acme_account_key | acme_thumbprint}
     if inventory_hostname in acme_load_balancers and acme_account_key | default('') else {} }}
