---
argument_specs:
  main:
    short_description: An object store for uploads, with three copies of each file
    description:
      - Runs Garage with one bucket. A write is acknowledged once two members have synced it to disk.
      - A local HAProxy adds TLS for the load balancers. The service garage-watch disconnects silent members, and
        refuses uploads before the disks are full.
      - Changed settings restart one member at a time. A new cluster password restarts all at once.
    options:
      garage_suffix:
        type: str
        default: ""
        description: For an additional application, `-NAME`. It ends the names of its files, units and programs.
      garage_members:
        type: list
        elements: dict
        required: true
        description: All members, each with C(name) and C(address). At least three.
      garage_cluster_password:
        type: str
        required: true
        no_log: true
        description: Authenticates the members to each other.
      garage_key:
        type: dict
        required: true
        no_log: true
        description: The application's key, from the filter C(object_store_key).
      garage_published:
        type: bool
        default: false
        description: Whether the load balancers may read files without a signature.
      garage_reserved_disk_megabytes:
        type: int
        default: 3072
        description: Uploads are refused while two members are down or have less free space than this.
      garage_block_megabytes:
        type: int
        default: 4
        choices: [1, 2, 4, 8]
        description: Block size of new files. Larger blocks need fewer disk syncs, and more memory for each download.
      garage_rpc_timeout_seconds:
        type: int
        default: 5
        description: How long a member waits for another. Raise it only while a background worker keeps timing out.
      garage_previous_directory:
        type: str
        default: ""
        description: The converge stops if this directory has files that were not imported.
      garage_accept_lost_members:
        type: bool
        default: false
        description: Allows a converge to drop several members at once, with the files that only they have.
      garage_package_url:
        type: str
        default: https://conda.anaconda.org/conda-forge/linux-64/garage-2.2.0-he16cf4b_0.conda
        description: A conda package of Garage 2, for the hosts' architecture.
      garage_package_sha256:
        type: str
        default: 57da8bd12c48db813a0874949e30238f90bcf53194957f5cee1d37f8624e84c9
        description: Its checksum.
      garage_pki_directory:
        type: path
        default: /etc/bulkhead/pki
        description: Directory of the host's key and certificates.
      garage_pki_group:
        type: str
        default: bulkhead-pki
        description: The group that can read the key.
