---
galaxy_info:
  author: The Bulkhead authors
  description: PgBouncer, so that thousands of clients share a few connections to PostgreSQL.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
