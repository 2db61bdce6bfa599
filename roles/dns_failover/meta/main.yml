---
galaxy_info:
  author: The Bulkhead authors
  description: Takes failed load balancers out of DNS, and puts them back.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
