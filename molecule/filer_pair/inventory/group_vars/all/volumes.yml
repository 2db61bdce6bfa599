---
# The first has more room, so new repositories go there.
volumes:
  - {id: volume1, filer: nfs3, device: /dev/ubdb, export: /srv/exports/volume1, quota_gigabytes: 2, state: active}
  - id: volume2
    filer: nfs1
    peer: nfs2
    address: 198.18.61.60
    device: /dev/ubdb
    export: /srv/exports/volume2
    quota_gigabytes: 1
    state: active
