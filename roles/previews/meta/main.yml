---
galaxy_info:
  author: The Bulkhead authors
  description: Prepares the slots for previews of branches.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
