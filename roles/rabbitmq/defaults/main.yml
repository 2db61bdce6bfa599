---
# All brokers as {name, address}, in the same order on all hosts. `name` is the host's name in the inventory, and the
# broker is rabbit@name. The number must be odd: in a network partition the minority stops, and with equal halves both
# would. Required: rabbitmq_members, rabbitmq_erlang_cookie and rabbitmq_memory_megabytes.

# "4.2": the release of that series that Bulkhead pins. Or any release, such as 4.2.5, with the SHA-256 of its generic
# build. A later series cannot be undone (docs/tuning.md, Versions).
rabbitmq_version: "4.2"
rabbitmq_archive_sha256: ""
rabbitmq_archive_url: "https://github.com/rabbitmq/rabbitmq-server/releases/download/\
  v{{ rabbitmq_version }}/rabbitmq-server-generic-unix-{{ rabbitmq_version }}.tar.xz"

# Name of the cluster for clients and in metrics.
rabbitmq_cluster_name: bulkhead

# Virtual hosts and users. Others stay unchanged, except the user guest, which is removed.
rabbitmq_virtual_hosts: []
rabbitmq_users: []

# Users that `bulkhead secrets --rotate` replaces with NAME_2, NAME_3 and so on. A full converge removes the old users.
rabbitmq_login_names: []

# Publishers are blocked while a broker uses more memory than this. Half of the tier's memory, because the garbage
# collector can need twice the size of a heap, and then the kernel kills the broker.
rabbitmq_memory_watermark_megabytes: "{{ rabbitmq_memory_megabytes // 2 }}"

# Publishers are blocked while less disk space is free. A broker needs it to write its memory to disk, and to rewrite
# its log after a restart.
rabbitmq_disk_free_megabytes: "{{ rabbitmq_memory_megabytes }}"

# A consumer that does not acknowledge a message in time loses its channel, and the message goes to another consumer.
# Must be longer than the longest task and its drain.
rabbitmq_consumer_timeout_seconds: 1800

# Clients and brokers that are unresponsive for twice this long are considered dead.
rabbitmq_heartbeat_seconds: 20

# A broker that is unresponsive for about this long is considered dead. A broker without a majority stops accepting
# messages. With RabbitMQ's default of 60 s, declarations would wait that long for a frozen member.
rabbitmq_net_tick_seconds: 20

# Limit of open files and connections, as in the package. Every queue needs some. In a container, the host's limit
# applies too.
rabbitmq_open_files_max: 65536

# Maximum wait for the other brokers, and for a restarted one to catch up. Startup is always allowed at least ten
# minutes.
rabbitmq_wait_seconds: 180
