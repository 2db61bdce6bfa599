---
galaxy_info:
  role_name: repository_ssh
  author: Bulkhead
  description: A separate sshd for git and hg, with the application's lookup service.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [trixie]
dependencies: []
