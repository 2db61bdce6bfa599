---
# Removes the hosts, volumes and network of one state directory, lab_owner. podman prints what it removes. Each step
# is retried. Killing a host starts podman's own cleanup of it, which races with the removal. Pruning scans all
# containers, and fails if another scenario removes one during the scan.
- name: Remove the hosts
  ansible.builtin.command:
    cmd: podman rm --force --volumes --time 0 --filter label=bulkhead.state={{ lab_owner }}
  register: lab_removed
  until: lab_removed is success
  retries: 10
  delay: 1
  changed_when: lab_removed.stdout | length > 0

- name: Remove the network
  ansible.builtin.command:
    cmd: podman network prune --force --filter label=bulkhead.state={{ lab_owner }}
  register: lab_removed
  until: lab_removed is success
  retries: 10
  delay: 1
  changed_when: lab_removed.stdout | length > 0

- name: Remove the volumes
  ansible.builtin.command:
    cmd: podman volume prune --force --filter label=bulkhead.state={{ lab_owner }}
  register: lab_removed
  until: lab_removed is success
  retries: 10
  delay: 1
  changed_when: lab_removed.stdout | length > 0
