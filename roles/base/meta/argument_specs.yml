---
argument_specs:
  main:
    short_description: Basic configuration of every host.
    description:
      - Writes /etc/hosts, and configures operators and sudo, sshd, the journal, time synchronisation and kernel
        settings.
    options:
      base_operators:
        type: list
        elements: dict
        description: Operators, and their roles.
        default: []
        options:
          name:
            type: str
            required: true
            description: The operator's name, and that of an admin's account.
          keys:
            type: list
            elements: str
            required: true
            description: Public SSH keys. Others are removed.
          role:
            type: str
            choices: [admin, deployer, previewer, viewer]
            default: admin
            description: >-
              An admin has a shell. A viewer can run the read-only commands, a previewer manages previews, and a
              deployer does both and deploys.
          applications:
            type: list
            elements: str
            description: The applications of a deployer or viewer. Without it, all.
          sudo:
            type: bool
            default: true
            description: Whether an admin can use sudo, without a password.
      base_entry_settings:
        type: dict
        default: {}
        description: What the commands of restricted keys take from the host. The shared inventory sets it.
      base_former_operators:
        type: list
        elements: str
        default: []
        description: Accounts to lock and remove the keys from.
      base_hosts:
        type: list
        elements: str
        default: "{{ groups['all'] | reject('equalto', 'localhost') | list }}"
        description: Hosts to list in /etc/hosts.
      base_journal_megabytes:
        type: int
        default: 500
        description: >-
          Maximum size of the journal on disk, in megabytes. The request log has a separate limit of the same size.
      base_journal_days:
        type: int
        default: 14
        description: Age at which journal entries are removed, in days.
      base_time_servers:
        type: list
        elements: str
        default: []
        description: >-
          Time servers of systemd-timesyncd. Empty keeps those of the distribution. A host with another time daemon
          (chrony, ntpsec) keeps it and its servers.
      base_kernel_settings:
        type: dict
        default:
          net.core.somaxconn: 4096
          net.ipv4.tcp_syncookies: 1
          net.ipv4.tcp_keepalive_time: 60
          net.ipv4.tcp_keepalive_intvl: 10
          net.ipv4.tcp_keepalive_probes: 6
          vm.swappiness: 10
        description: Kernel settings (sysctl), applied if the host can change them.
      base_kernel_settings_extra:
        type: dict
        default: {}
        description: Kernel settings of a tier, added to base_kernel_settings.
      base_unattended_security_updates:
        type: bool
        default: true
        description: Whether security updates are installed automatically.
      base_never_unattended:
        type: list
        elements: str
        default:
          [erlang-, etcd-, haproxy, keepalived, nfs-, nftables, nginx, patroni, pgbackrest, pgbouncer, postgresql-,
           rabbitmq-, restic-rest-server, rpcbind, valkey]
        description: Prefixes of packages that the daily update leaves out.
      base_disk_reserve_megabytes:
        type: int
        default: 1536
        description: >-
          Free space that uploads, their backups, builds, releases, buffers and copies leave on a file system with a
          database, its backups, etcd or a broker.
