---
galaxy_info:
  role_name: nfs_client
  author: Bulkhead
  description: Mounts volumes before the application's services start.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
