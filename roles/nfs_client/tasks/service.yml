---
- name: Start the automounts of the volumes
  bulkhead_service:
    name: "{{ volume.unit }}.automount"
    enabled: true
    state: started
    daemon_reload: "{{ __nfs_client_files.changed_paths | length > 0 }}"
  when: not __nfs_client_bare
  loop: "{{ __nfs_client_wanted }}"
  loop_control:
    loop_var: volume
    label: "{{ volume.id }}"

# Must run after the daemon reload above: services that still need the unit would stop with it. systemd_service would
# fail once the units are removed.
- name: Unmount retired volumes
  ansible.builtin.command: # noqa: command-instead-of-module
    cmd: systemctl disable --now {{ volume.unit }}.automount {{ volume.unit }}.mount
    removes: /etc/systemd/system/{{ volume.unit }}.automount
  loop: "{{ __nfs_client_retired }}"
  loop_control:
    loop_var: volume
    label: "{{ volume.id }}"
  changed_when: true

- name: Remove the units of retired volumes
  bulkhead_files:
    files:
      - path: "{{ ['/etc/systemd/system/'] | product(__nfs_client_retired | map(attribute='unit'))
                  | map('join') | product(['.automount', '.mount']) | map('join') }}"
        absent: true
