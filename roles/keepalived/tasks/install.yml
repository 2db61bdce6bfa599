---
# A hand-over uses conntrack to remove old connections of an address, and a drill watches the addresses with psutil.
- name: Install keepalived, nftables and conntrack
  bulkhead_packages:
    name: [keepalived, nftables, conntrack, python3-psutil]
  register: __keepalived_package

- name: Create the user for the health check
  ansible.builtin.user:
    name: "{{ __keepalived_script_user }}"
    system: true
    shell: /usr/sbin/nologin
    home: /nonexistent
    create_home: false
