---
# Units of older NFS versions, and units that sec=sys does not use. An empty file masks them. The generator would make
# the whole server depend on each volume.
__nfs_server_masked:
  - /etc/systemd/system/rpcbind.socket
  - /etc/systemd/system/rpcbind.service
  - /etc/systemd/system/rpc-statd.service
  - /etc/systemd/system/rpc-statd-notify.service
  - /etc/systemd/system/nfs-blkmap.service
  - /etc/systemd/system/nfs-idmapd.service
  - /etc/systemd/system-generators/nfs-server-generator

# A dry run on a host without an NFS server.
__nfs_server_bare: "{{ ansible_check_mode and __nfs_server_install is changed }}"

# A standby has no NFS server, and reads the settings when it starts one.
__nfs_server_was_running: >-
  {{ not __nfs_server_bare and __nfs_server_start is not changed
     and (not nfs_server_pair
          or (__nfs_server_state.stdout | default('{}', true) | from_json).runs_nfs | default(false)) }}

__nfs_server_program: /usr/local/lib/bulkhead/filer-pair
__nfs_server_root: /srv/filer-pair
__nfs_server_pair_settings:
  name: "{{ inventory_hostname }}"
  peer: "{{ nfs_server_pair.peer }}"
  is_first: "{{ nfs_server_pair.is_first }}"
  address: "{{ nfs_server_pair.address }}"
  node_address: "{{ nfs_server_pair.node_address }}"
  volume: "{{ nfs_server_volumes[0].id }}"
  export: "{{ nfs_server_volumes[0].export }}"
  uuid: "{{ nfs_server_volumes[0].uuid }}"
  user_id: "{{ nfs_server_user_id }}"
  etcd:
    ETCD_PREFIX: /filers/{{ nfs_server_volumes[0].id }}/
    ETCD_ADDRESSES: "{{ nfs_server_etcd_addresses | product([':2379']) | map('join') | join(',') }}"
    ETCD_CA_FILE: "{{ pki_directory }}/ca.crt"
    ETCD_USER: "{{ nfs_server_etcd_user }}"
    ETCD_PASSWORD: "{{ nfs_server_etcd_password }}"
