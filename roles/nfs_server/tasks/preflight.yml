---
- name: Check the clients, the lease time and the grace period
  ansible.builtin.assert:
    that:
      - nfs_server_clients | length > 0
      - nfs_server_lease_seconds >= 10
      - nfs_server_grace_seconds >= nfs_server_lease_seconds
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}:
      {{ 'nfs_server_clients is empty, so no host can mount the volumes. By default it has the application servers and
         the workers. Check these groups in the inventory.'
         if nfs_server_clients | length == 0
         else 'nfs_server_lease_seconds must be at least 10, the minimum of the kernel, not '
         ~ nfs_server_lease_seconds ~ '.'
         if nfs_server_lease_seconds < 10
         else 'nfs_server_grace_seconds (' ~ nfs_server_grace_seconds ~ ') must be at least nfs_server_lease_seconds ('
         ~ nfs_server_lease_seconds ~ '). Otherwise clients cannot reclaim their locks in time.' }}

- name: Check that the pair's address can move
  when: nfs_server_pair | length > 0
  block:
    - name: Read the interface of the internal address
      ansible.builtin.command:
        argv: [ip, -json, address, show, to, "{{ nfs_server_pair.node_address }}"]
      register: __nfs_server_links
      changed_when: false # `ip address show` only lists the interfaces
      check_mode: false

    - name: Check that both filers and the address are on one link with ARP
      ansible.builtin.assert:
        that: __nfs_server_obstacle == ''
        quiet: true
        fail_msg: >-
          {{ inventory_hostname }}: the address {{ nfs_server_pair.address }} cannot move between the filers, because
          {{ __nfs_server_obstacle }}. Connect both to one Ethernet segment or VLAN, or use a single filer.
      vars:
        __nfs_server_obstacle: "{{ __nfs_server_links.stdout | from_json | pair_obstacle(nfs_server_pair) }}"

# As a single filer without volumes, the primary would stop exporting.
- name: Check that the host is not in a pair that the inventory lacks
  when: not nfs_server_pair
  block:
    - name: Look for the service of a pair
      ansible.builtin.stat:
        path: /etc/systemd/system/multi-user.target.wants/filer-drbd.service
        get_checksum: false
      register: __nfs_server_former_pair

    - name: Refuse a filer that still replicates
      ansible.builtin.assert:
        that: not __nfs_server_former_pair.stat.exists
        quiet: true
        fail_msg: >-
          {{ inventory_hostname }} is in a pair of filers, but no volume has it as `filer` or `peer` with an `address`.
          Restore the volume in the inventory. If it is retired, run `bulkhead host.remove {{ inventory_hostname }}`.
