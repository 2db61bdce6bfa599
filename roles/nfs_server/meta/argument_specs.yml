---
argument_specs:
  main:
    short_description: Volumes of a filer, exported with the kernel's NFS server.
    description:
      - Creates an ext4 file system on each empty device, and refuses devices with other data. Mounts it and exports it
        with NFS 4.2 to the listed hosts, with root squashed.
      - Changed exports need no restart (C(exportfs -ra)). Changed settings restart the server, one filer at a time.
        Clients wait and then continue.
      - In a pair, DRBD replicates the device. The service C(filer-watch) mounts and exports it on the primary.
    options:
      nfs_server_volumes:
        type: list
        elements: dict
        required: true
        description: The filer's volumes.
        options:
          id:
            type: str
            required: true
            description: Name of the volume.
          device:
            type: str
            required: true
            description: Block device on this host.
          export:
            type: str
            required: true
            description: Directory where the device is mounted, and that is exported.
          state:
            type: str
            required: true
            choices: [active, read_only, retired]
            description: State of the volume. A `retired` volume stays mounted here but is not exported.
          uuid:
            type: str
            required: true
            description: UUID of its file system.
          unit:
            type: str
            required: true
            description: Name of its mount unit.
      nfs_server_clients:
        type: list
        elements: dict
        required: true
        description: Hosts that can mount the volumes.
        options:
          name:
            type: str
            required: true
            description: Name of the host in the inventory.
          address:
            type: str
            required: true
            description: Internal address of the host.
      nfs_server_user_id:
        type: int
        required: true
        description: Numeric user and group of the application, the same on all clients. They own new volumes.
      nfs_server_memory_megabytes:
        type: int
        required: true
        description: Memory of the host.
      nfs_server_threads:
        type: int
        default: "{{ nfs_server_memory_megabytes | nfs_threads }}"
        description: Threads of the NFS server. Each handles one request at a time.
      nfs_server_lease_seconds:
        type: int
        default: 10
        description: A client that is unresponsive for this long can lose its locks. At least 10.
      nfs_server_grace_seconds:
        type: int
        default: "{{ 90 if nfs_server_pair else 15 }}"
        description: Time for clients to reclaim their locks after a start. At least the lease time.
      nfs_server_pair:
        type: dict
        default: {}
        description: Replicates the only volume to a second filer. Empty for a single filer.
        options:
          address:
            type: str
            description: The virtual IP that clients mount.
          node_address:
            type: str
            description: Internal address of this host.
          peer:
            type: str
            description: Name of the other filer in the inventory.
          peer_address:
            type: str
            description: Its internal address.
          is_first:
            type: bool
            description: Whether this host starts as the primary.
      nfs_server_etcd_addresses:
        type: list
        elements: str
        default: []
        description: Addresses of etcd's members, which arbitrate between the filers of a pair.
      nfs_server_etcd_user:
        type: str
        default: filer
        description: User in etcd, with access to the prefix C(/filers/).
      nfs_server_etcd_password:
        type: str
        default: ""
        no_log: true
        description: Its password.
      nfs_server_replication_secret:
        type: str
        default: ""
        no_log: true
        description: Authenticates the filers of a pair to each other. Up to 63 letters and digits.
