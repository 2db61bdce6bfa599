---
environment_name: production

# The network between the hosts.
internal_network: 198.51.100.0/24

# One public address per load balancer (publish all in DNS), and one internal address for the cluster's own clients.
# `owner` is the load balancer that normally has the address.
virtual_addresses:
  - {name: public1, address: 192.0.2.101, kind: public, owner: lb1}
  - {name: public2, address: 192.0.2.102, kind: public, owner: lb2}
  - {name: internal, address: 198.51.100.103, kind: internal, owner: lb1}

# Public names of the application. They are added to the public certificate.
public_names: [www.example.org]

# Where the backups go (docs/backups.md). `key` and `secret` name two variables in secrets.yml.
# backup_s3: {bucket: example-backups, region: eu-central-1, key: backup_access_key, secret: backup_secret_key}

# Directory on the controller for built releases.
release_store: .releases
