---
galaxy_info:
  author: The Bulkhead authors
  description: Assigns each VIP to exactly one load balancer whose HAProxy is healthy.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
