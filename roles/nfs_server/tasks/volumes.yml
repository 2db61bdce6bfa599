---
- name: Create file systems on empty devices, and refuse devices with other data
  nfs_volume:
    id: "{{ volume.id }}"
    device: "{{ volume.device }}"
    uuid: "{{ volume.uuid }}"
    owner: "{{ nfs_server_user_id }}"
    replicated: "{{ nfs_server_pair | length > 0 }}"
  loop: "{{ nfs_server_volumes }}"
  loop_control:
    loop_var: volume
    label: "{{ volume.id }}"
  register: __nfs_server_devices
