---
galaxy_info:
  author: The Bulkhead authors
  description: Prometheus and Alertmanager, with Bulkhead's alerting rules.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
