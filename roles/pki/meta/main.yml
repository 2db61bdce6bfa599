---
galaxy_info:
  author: The Bulkhead authors
  description: Gives each host its own key, a certificate for it, and the authorities to trust.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
