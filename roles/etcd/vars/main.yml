---
__etcd_data_directory: /var/lib/etcd/default
# Written once this member has been part of a working cluster. It is outside the data directory, so that it survives a
# loss of data.
__etcd_formed_file: /var/lib/etcd/formed
__etcd_client_url: https://{{ node_address }}:2379
__etcd_quorum: "{{ (etcd_members | length) // 2 + 1 }}"
__etcd_others: "{{ etcd_members | rejectattr('name', 'equalto', inventory_hostname) }}"
__etcd_other_endpoints: "{{ __etcd_others | map(attribute='address') | product([':2379']) | map('join') }}"
__etcd_program: /opt/etcd-{{ __etcd_given.digest if etcd_program else __etcd_package }}
__etcd_leader_settings: /etc/bulkhead/etcd-leader.json
__etcd_unit_file: /etc/systemd/system/etcd.service.d/bulkhead.conf

# The members whose Patroni cannot use that program. A member with data keeps its etcd until they are upgraded.
__etcd_blockers: "{{ __etcd_compatibility.blockers | default([]) }}"
__etcd_waits: "{{ __etcd_blockers | length > 0 and __etcd_has_data }}"

# The pinned release: a package of Debian 14, whose program also runs on Debian 13. Mirrors drop a package when a later
# one replaces it. Debian's snapshot archive keeps it, under its SHA-1.
__etcd_package: 3.5.30-2
__etcd_package_checksums:
  amd64:
    sha256: 11a4f7e350c5020b83edff5160a6063d4e56ac9cd014d21ce8916378bf96de79
    sha1: 41c3090b75e8d0083098beccecad2e2b18764770
  arm64:
    sha256: c9f0208925c51d44ba026367930c67a1fd2bef12d162e8b99d249f42242f7100
    sha1: e9f96b4edf05de2c2dc16ae6a701038f89b97623
__etcd_snapshot_archive: https://snapshot.debian.org

# A dry run on a new host: no service exists yet.
__etcd_bare: "{{ ansible_check_mode and __etcd_install is changed }}"

# State of the members' disks. `formed` is true if any of them has been part of a working cluster.
__etcd_found: "{{ __etcd_disk.files | map(attribute='path') }}"
__etcd_has_data: "{{ __etcd_data_directory ~ '/member' in __etcd_found }}"
__etcd_looked_at: "{{ etcd_members | map(attribute='name') | intersect(ansible_play_hosts) }}"
__etcd_formed: >-
  {{ __etcd_looked_at | map('extract', hostvars, ['__etcd_disk', 'files']) | flatten
     | selectattr('path', 'equalto', __etcd_formed_file) | list | length > 0 }}
__etcd_joins: "{{ not __etcd_has_data and __etcd_formed }}"
__etcd_with_data: >-
  {{ __etcd_looked_at | map('extract', hostvars, ['__etcd_disk', 'files']) | map('map', attribute='path')
     | zip(__etcd_looked_at) | selectattr(0, 'contains', __etcd_data_directory ~ '/member') | map('last') }}
