---
# garage_members, garage_cluster_password, garage_key: required

# Files are private unless the application publishes them.
garage_published: false

# On a full disk, Garage acknowledges files that it has not stored. The shared inventory raises
# this to the host's reserve.
garage_reserved_disk_megabytes: 3072

# Each block costs several synchronous commits, which delay other uploads. Each download holds up to four in memory.
garage_block_megabytes: 4

# When a host dies, requests stall for this long. A backlog of deletions on a slow disk can need more.
garage_rpc_timeout_seconds: 5

# Where the uploads were before. Switching without an import would hide them.
garage_previous_directory: ""

# Two members can have the only copies of a file.
garage_accept_lost_members: false

# Debian 13 has no package.
garage_package_url: https://conda.anaconda.org/conda-forge/linux-64/garage-2.2.0-he16cf4b_0.conda
garage_package_sha256: 57da8bd12c48db813a0874949e30238f90bcf53194957f5cee1d37f8624e84c9

# Directory of the host's key and certificates, and the group that can read the key (role pki).
garage_pki_directory: /etc/bulkhead/pki
garage_pki_group: bulkhead-pki

# For an additional application, `-NAME`. It ends the names of its files, units and programs.
garage_suffix: ""
