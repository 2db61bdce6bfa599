---
- name: Reload the units of previews
  ansible.builtin.systemd_service:
    daemon_reload: true

- name: Load the network rules of previews
  ansible.builtin.command:
    cmd: /usr/sbin/nft --file {{ __previews_directory }}/network.nft
  changed_when: true

- name: Restart the front end of previews
  # The module has no try-restart, and would start the front end of a host whose slots are only half prepared.
  ansible.builtin.command: # noqa: command-instead-of-module
    cmd: systemctl try-restart bulkhead-preview-front.service
    removes: "{{ __previews_units }}/bulkhead-preview-front.service"
  listen: node certificate changed
