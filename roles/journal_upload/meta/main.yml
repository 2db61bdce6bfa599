---
galaxy_info:
  author: The Bulkhead authors
  description: Keeps a copy of each host's journal on another host.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
