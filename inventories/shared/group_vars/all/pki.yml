---
# pki_ca_certificate and pki_ca_key are secrets of the environment: generated for the lab, in Ansible Vault elsewhere.
# Roles that use the host's TLS key take these paths from here.
pki_directory: /etc/bulkhead/pki
pki_group: bulkhead-pki

# The names that clients use for any of the host's tiers. Those tiers set pki_alternative_names to this union, because
# Ansible takes a variable from only one of a host's groups. Every load balancer can have any VIP. Clients
# reach databases, brokers and caches through the internal one.
__pki_tier_names: >-
  {{ (cluster_vips | map(attribute='address') + own_public_addresses + public_names + internal_addresses)
     | unique if 'load_balancers' in group_names else internal_addresses }}

# A load balancer has the domains of additional applications and previews in a second certificate, because every service
# of the host reloads for a new first one. Clients get it until ACME or `haproxy_certificates` has one for their name.
additional_public_names: >-
  {{ (all_public_names + previews_names) | reject('in', public_names) | list
     if 'load_balancers' in group_names and not pki_certificate | default('') else [] }}
