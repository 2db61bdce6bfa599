---
# Drains and removes the services of pools that are no longer in the inventory. A run with --limit skips this, because
# other load balancers may still send requests to them.
- name: Retired pools
  hosts: app_servers
  vars: {independent_hosts: true}
  tasks:
    - name: Remove services of pools that are no longer in the inventory
      ansible.builtin.command:
        cmd: >-
          /usr/local/lib/bulkhead/release{{ item.suffix }} retire {{ '--dry-run' if ansible_check_mode else '' }}
          {{ item.pools }}
        removes: /usr/local/lib/bulkhead/release{{ item.suffix }}
      loop: "{{ application_pools }}"
      register: retired_pools
      changed_when: retired_pools.stdout is search('remove')
      check_mode: false
      when: ansible_limit is not defined
      tags: covered

    - name: Let later converges check for retired pools
      bulkhead_check:
        succeeds: >-
          /usr/local/lib/bulkhead/release{{ item.suffix }} retire --dry-run {{ item.pools }}
          | grep --line-regexp unchanged
      loop: "{{ application_pools }}"

    - name: Close the ports of retired pools
      ansible.builtin.include_role:
        name: firewall
      vars:
        firewall_close_retired_pools: true
      when: ansible_limit is not defined and __firewall_retired_ports | default([]) | length > 0
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
