---
galaxy_info:
  author: The Bulkhead authors
  description: The exporters that the monitors scrape.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
