---
# The subject of the certificate, and all names and addresses that peers use for the host.
pki_names: "{{ [inventory_hostname, node_address] + pki_alternative_names }}"
pki_alternative_names: []
# With these, the host gets a second key and certificate in the subdirectory `public`, which has them and pki_names.
pki_public_names: []

# Every converge leaves at least two years of validity, and renews at most every 90 days. Apple's clients reject more
# than 825 days. With a different validity, certificates are renewed in their last 90 days.
pki_validity_days: 820
pki_renew_before_days: "{{ 730 if pki_validity_days | int == 820 else 90 }}"

# Additional CAs to trust, for example while you replace the cluster's CA, or the CA of your own certificates.
pki_trusted_certificates: []
# Only set while `bulkhead secrets.replace-ca` runs.
pki_second_ca_certificate: ""
pki_second_ca_key: ""

# The CA's key is used on the controller only. Hosts with their own certificate do not need it.
pki_ca_key: ""

# Your own certificate and key for a host, in PEM format.
pki_certificate: ""
pki_private_key: ""

# Service users join this group to read the key.
pki_group: bulkhead-pki
pki_directory: /etc/bulkhead/pki
