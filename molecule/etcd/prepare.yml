---
# Stands in for the role base: the tests need curl.
- name: Prepare
  hosts: all
  tasks:
    - name: Install curl
      ansible.builtin.apt:
        name: curl
        install_recommends: false
        update_cache: true
        cache_valid_time: 86400
