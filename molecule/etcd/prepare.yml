---
# Stands in for the role base: the tests need curl.
- name: Prepare
  hosts: all
  tasks:
    - name: Install curl
      bulkhead_packages:
        name: curl
