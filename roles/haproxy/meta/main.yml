---
galaxy_info:
  author: The Bulkhead authors
  description: >-
    HAProxy in front of the application's pools and of PostgreSQL, as one of a pair that shares virtual IPs.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
