---
argument_specs:
  main:
    short_description: An etcd cluster with TLS, password authentication and one key prefix per user
    description:
      - Members use mutual TLS. Clients use TLS with a user and password. The certificates come from role pki. etcd
        reads them at every connection, so a renewed certificate needs no restart.
      - The data on the members' disks decides whether a member creates the cluster or joins it. New hosts, and hosts
        that lost their data, join one at a time.
      - A change of settings restarts one member at a time, and only if the others have a quorum without it.
      - Members that you remove from the inventory stay in the cluster. Remove them with C(etcdctl member remove).
    options:
      etcd_members:
        type: list
        elements: dict
        required: true
        description: All members, an odd number, in the same order on all hosts.
        options:
          name:
            type: str
            required: true
            description: Name of the host in the inventory.
          address:
            type: str
            required: true
            description: Internal address of the host.
      etcd_program:
        type: str
        default: ""
        description: Path of an C(etcd) binary on the controller, relative to the project. Empty for the pinned release.
      etcd_cluster_token:
        type: str
        default: bulkhead
        description: Keeps members of different clusters apart. Used only when a cluster is created.
      etcd_root_password:
        type: str
        required: true
        no_log: true
        description: Password of etcd's user root, which has all permissions. From the environment's vault.
      etcd_previous_root_passwords:
        type: list
        elements: str
        default: []
        no_log: true
        description: Passwords that root may still have. The role replaces them with C(etcd_root_password).
      etcd_login_names:
        type: list
        elements: str
        default: []
        description: Users that password rotation replaces with C(NAME_2), C(NAME_3) and so on.
      etcd_users:
        type: list
        elements: dict
        default: []
        description: Users besides root. Users that are not listed stay unchanged.
        options:
          name:
            type: str
            required: true
            description: Name of the user and of its role.
          password:
            type: str
            required: true
            no_log: true
            description: Password of the user. The next run applies a new value.
          prefix:
            type: str
            required: true
            description: The user can read and write only keys with this prefix. It ends with a slash.
          read_only:
            type: bool
            default: false
            description: Whether the user can only read.
      etcd_heartbeat_milliseconds:
        type: int
        default: 150
        description: Interval of the leader's heartbeats. At least about the round trip time between members.
      etcd_election_milliseconds:
        type: int
        default: 1500
        description: Time without heartbeats after which the members elect a new leader. At least ten heartbeats.
      etcd_quota_megabytes:
        type: int
        default: 512
        description: Maximum size of the database. Above it, etcd refuses writes.
      etcd_wait_seconds:
        type: int
        default: 90
        description: Maximum time for a start, a restart or a join before the run fails.
