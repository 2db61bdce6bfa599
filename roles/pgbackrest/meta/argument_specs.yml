---
argument_specs:
  main:
    short_description: Encrypted backups of PostgreSQL, with continuous archiving
    description:
      - pgBackRest archives each completed WAL segment to the repository. Once a day, the primary takes a backup.
      - The repository is an S3 bucket, or one or more hosts. Those run pgBackRest's TLS server
        (C(tasks_from=repository)), which accepts only the members' certificates and never has the encryption key.
      - Without C(pgbackrest_key) or a repository, the role does nothing.
    options:
      pgbackrest_stanza:
        type: str
        required: true
        description: Name of the cluster's backups.
      pgbackrest_members:
        type: list
        elements: dict
        required: true
        description: All members of the cluster. Only they can connect to a repository.
        options:
          name:
            type: str
            required: true
            description: Name of the host in the inventory, and in its certificate.
          address:
            type: str
            required: true
            description: Internal address of the host.
      pgbackrest_key:
        type: str
        default: ""
        no_log: true
        description: Encryption key of the backups. They cannot be read without it.
      pgbackrest_old_keys:
        type: list
        elements: str
        default: []
        no_log: true
        description: Earlier keys. The role replaces no other key on a host.
      pgbackrest_hosts:
        type: list
        elements: dict
        default: []
        description: Hosts with a repository. Each stores every backup.
        options:
          name:
            type: str
            required: true
            description: Name of the host in the inventory.
          address:
            type: str
            required: true
            description: Internal address of the host.
      pgbackrest_s3:
        type: dict
        default: {}
        description: An S3 bucket, instead of hosts.
        options:
          bucket: {type: str, description: Name of the bucket.}
          region: {type: str, description: Region of the bucket.}
          endpoint: {type: str, description: "Host of the service, if it is not AWS."}
          port: {type: int, description: Port of the service.}
          ca_file: {type: str, description: "File with the service's CA, if Debian does not trust it."}
          path: {type: str, description: Directory in the bucket.}
          key: {type: str, description: "Name of the secret in pgbackrest_s3_key."}
          secret: {type: str, description: "Name of the secret in pgbackrest_s3_secret."}
      pgbackrest_s3_key:
        type: str
        default: ""
        no_log: true
        description: Access key for the bucket. Without it, the hosts use their instance role.
      pgbackrest_s3_secret:
        type: str
        default: ""
        no_log: true
        description: Secret key for the bucket.
      pgbackrest_data_directory:
        type: str
        default: /var/lib/postgresql/17/{{ pgbackrest_stanza }}
        description: PostgreSQL's data directory on the members.
      pgbackrest_repository_directory:
        type: str
        default: /var/lib/pgbackrest
        description: Directory of the repository on its host.
      pgbackrest_hour:
        type: int
        default: 2
        description: Hour of the daily backup.
      pgbackrest_full_days:
        type: int
        default: 7
        description: Days between full backups.
      pgbackrest_kept_days:
        type: int
        default: 0
        description: The window for point-in-time recovery. With 0 it is 35 days, or down to 7 on a disk that fills up.
      pgbackrest_waiting_megabytes:
        type: int
        default: 8192
        description: The most WAL that the primary queues while a repository is unreachable.
      pgbackrest_processes:
        type: int
        default: 1
        description: Processes that compress and transfer.
      pgbackrest_start_empty:
        type: bool
        default: false
        description: Use a new database even if backups of an earlier one exist. They are kept.
      pgbackrest_port:
        type: int
        default: 8432
        description: Port of the repository hosts.
