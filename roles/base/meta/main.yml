---
galaxy_info:
  role_name: base
  author: Bulkhead
  description: Basic setup of every host.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
