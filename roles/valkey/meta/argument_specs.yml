---
argument_specs:
  main:
    short_description: A cache with Valkey, replicas and automatic failover
    description:
      - One member is the primary, and the others replicate from it. The service valkey-watch keeps the primary's lease
        in etcd, and promotes a replica when the lease expires.
      - All connections use TLS and a password, except that anyone may ask a member for its role, as load balancers do.
        Applications cannot change settings.
      - By default, nothing is written to disk. A starting member syncs from the primary.
      - Changed settings restart one member at a time, the primary last. New passwords of applications and new
        certificates need no restart.
    options:
      valkey_suffix:
        type: str
        default: ""
        description: For an additional application, `-NAME`. It ends the names of its files, units and programs.
      valkey_members:
        type: list
        elements: dict
        required: true
        description: All members of the cache.
        options:
          name:
            type: str
            required: true
            description: Name of the host in the inventory.
          address:
            type: str
            required: true
            description: Internal address of the host.
      valkey_port:
        type: int
        default: 6379
        description: Port of Valkey with TLS.
      valkey_login_names:
        type: list
        elements: str
        default: []
        description: Users that password rotation replaces with C(NAME_2), C(NAME_3) and so on.
      valkey_users:
        type: list
        elements: dict
        default: []
        description: Applications that use the cache.
        options:
          name:
            type: str
            required: true
            description: Name of the user.
          password:
            type: str
            required: true
            no_log: true
            description: Password of the user. The next run applies a new value.
      valkey_operator_password:
        type: str
        required: true
        no_log: true
        description: Password of the admin user, which valkey-member uses on the host.
      valkey_replication_password:
        type: str
        required: true
        no_log: true
        description: Password with which replicas authenticate to the primary.
      valkey_memory_megabytes:
        type: int
        required: true
        description: The cache's share of the host's memory.
      valkey_persistent:
        type: bool
        default: false
        description: Whether Valkey keeps an append-only file and evicts nothing, as job queues need.
      valkey_data_megabytes:
        type: int
        default: "{{ valkey_memory_megabytes // 2 }}"
        description: Maximum size of the data. Above it, the least recently used keys are evicted.
      valkey_etcd_addresses:
        type: list
        elements: str
        required: true
        description: Addresses of etcd's members, which keep the primary's lease.
      valkey_etcd_user:
        type: str
        default: cache
        description: The members' user in etcd.
      valkey_etcd_password:
        type: str
        required: true
        no_log: true
        description: Password of that user.
      valkey_wait_seconds:
        type: int
        default: 180
        description: Maximum time for a start, including a full sync from the primary, before the run fails.
