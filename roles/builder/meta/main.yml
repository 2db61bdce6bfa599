---
galaxy_info:
  role_name: builder
  author: Bulkhead
  description: A host that builds releases, with the same platform as the application servers.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
