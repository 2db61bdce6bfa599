---
# Required: previews_listen_address. Users set only `previews`; the shared inventory derives these from it.

# From the filter previews_settings. If it is empty, the role removes this host's previews.
previews_settings: {}

# Reviewers log in with it, as the user `preview`. `bulkhead secrets` generates it.
previews_password: ""

previews_packages: []
previews_extensions: []

# Previews cannot reach these, even with `outbound`.
previews_cluster_addresses: []
