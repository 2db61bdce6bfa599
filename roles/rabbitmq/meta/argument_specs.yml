---
argument_specs:
  main:
    short_description: A RabbitMQ cluster with TLS everywhere and quorum queues
    description:
      - The inventory's brokers form one cluster. All connections use TLS with the host certificates of role pki.
        Between brokers, both sides need a certificate of the cluster's CA and the cookie.
      - Queues are quorum queues by default. Khepri stores users, permissions and the list of queues, and needs a
        majority of the brokers. In a network partition, the minority closes its listeners.
      - The data on the members' disks decides whether a broker creates the cluster or joins it. New hosts, and hosts
        that lost their data, join one at a time.
      - A change of settings restarts one broker at a time, and only when every queue keeps its quorum without it. New
        certificates need no restart.
      - Brokers that you remove from the inventory are reported but not removed from the cluster, because that deletes
        their replicas of queues. docs/hosts.md has the commands.
    options:
      rabbitmq_members:
        type: list
        elements: dict
        required: true
        description: All brokers, an odd number, in the same order on all hosts.
        options:
          name:
            type: str
            required: true
            description: Name of the host in the inventory. All brokers must resolve it to the address.
          address:
            type: str
            required: true
            description: Internal address of the host.
      rabbitmq_version:
        type: str
        default: "4.2"
        description: C(4.2) for the release that Bulkhead pins, or a release such as 4.2.5.
      rabbitmq_archive_sha256:
        type: str
        default: ""
        description: SHA-256 of the archive. Required if rabbitmq_version is a release.
      rabbitmq_archive_url:
        type: str
        default: "https://github.com/rabbitmq/rabbitmq-server/releases/download/\
          v{{ rabbitmq_version }}/rabbitmq-server-generic-unix-{{ rabbitmq_version }}.tar.xz"
        description: Where the brokers download the release's generic build.
      rabbitmq_cluster_name:
        type: str
        default: bulkhead
        description: Name of the cluster.
      rabbitmq_erlang_cookie:
        type: str
        required: true
        no_log: true
        description: Shared secret of brokers and their tools, 32 to 255 letters and digits.
      rabbitmq_virtual_hosts:
        type: list
        elements: dict
        default: []
        description: Virtual hosts, each with quorum queues by default and a policy for dead letters.
        options:
          name:
            type: str
            required: true
            description: Name of the virtual host.
          delivery_limit:
            type: int
            required: true
            description: A message is dead-lettered after this many failed deliveries.
          dead_letters:
            type: str
            required: true
            description: Name of the exchange and the queue for dead letters.
      rabbitmq_login_names:
        type: list
        elements: str
        default: []
        description: Users that password rotation replaces with C(NAME_2), C(NAME_3) and so on.
      rabbitmq_users:
        type: list
        elements: dict
        default: []
        description: Users. Others stay unchanged.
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
          tags:
            type: list
            elements: str
            default: []
            description: Tags such as C(monitoring), which gives read access to the management interface.
          permissions:
            type: list
            elements: dict
            default: []
            description: Permissions of the user by virtual host. Permissions for other virtual hosts are removed.
            options:
              virtual_host:
                type: str
                required: true
                description: Name of the virtual host.
              configure:
                type: str
                required: true
                description: Regular expression for queues and exchanges that the user can create and delete.
              write:
                type: str
                required: true
                description: Regular expression for those that it can publish to, or bind.
              read:
                type: str
                required: true
                description: Regular expression for those that it can consume from, or bind to.
      rabbitmq_memory_megabytes:
        type: int
        required: true
        description: The broker's share of the host's memory. It determines the memory and disk limits.
      rabbitmq_memory_watermark_megabytes:
        type: int
        default: "{{ rabbitmq_memory_megabytes // 2 }}"
        description: Publishers are blocked while a broker uses more memory than this.
      rabbitmq_disk_free_megabytes:
        type: int
        default: "{{ rabbitmq_memory_megabytes }}"
        description: Publishers are blocked while a broker's disk has less free space than this.
      rabbitmq_consumer_timeout_seconds:
        type: int
        default: 1800
        description: Maximum time for a consumer to acknowledge a message.
      rabbitmq_heartbeat_seconds:
        type: int
        default: 20
        description: Heartbeat interval. A connection without traffic for twice this long is closed.
      rabbitmq_net_tick_seconds:
        type: int
        default: 20
        description: A broker that is unresponsive for this long is considered dead.
      rabbitmq_open_files_max:
        type: int
        default: 65536
        description: Limit of open files and connections of a broker.
      rabbitmq_wait_seconds:
        type: int
        default: 180
        description: Maximum wait for the other brokers, and for a restarted one to catch up.
