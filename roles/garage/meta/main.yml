---
galaxy_info:
  author: The Bulkhead authors
  description: An object store for uploads, with three copies of each file.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
