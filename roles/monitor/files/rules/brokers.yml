---
# RabbitMQ and its queues.
groups:
  - name: bulkhead-brokers
    rules:
      - alert: BrokerNoQuorum
        expr: |
          max by (environment) (haproxy_backend_active_servers{proxy="rabbitmq"})
            <= count by (environment) (up{job="rabbitmq"}) / 2
        for: 1m
        labels: {severity: critical, code: broker_no_quorum}
        annotations:
          summary: Too few brokers run to accept or deliver jobs
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            At most half of the brokers pass the load balancers' health checks. Start the others: queues continue as
            soon as a majority runs.
          covers: all_brokers_unreachable
          runbook_url: docs/alerts.md#brokernoquorum

      - alert: BrokerUnresponsive
        expr: |
          count by (environment, host) (label_replace(
            haproxy_server_status{proxy="rabbitmq", state="UP"} == 0, "host", "$1", "server", "(.+)"
          ))
          and on (environment, host) bulkhead_unit_active{unit="rabbitmq-server.service"} == 1
        for: 1m
        labels: {severity: warning, code: broker_unresponsive, operations: suppress}
        annotations:
          summary: The broker on {{ $labels.host }} runs but accepts no clients
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A broker runs, but a load balancer cannot connect to it. It is frozen, drained, or cut off from the others;
            `status` says which.
          covers: broker_partitioned broker_drained broker_misrouted
          runbook_url: docs/alerts.md#brokerunresponsive

      - alert: BrokerMemoryAlarm
        expr: rabbitmq_alarms_memory_used_watermark == 1
        for: 30s
        labels: {severity: critical, code: broker_memory_alarm}
        annotations:
          summary: The broker on {{ $labels.host }} is low on memory, which blocks publishers
          command: bulkhead --environment {{ $labels.environment }} queues
          description: >-
            A broker has reached its memory limit, so all brokers block publishers. Look for a long queue, or give the
            host more memory.
          runbook_url: docs/alerts.md#brokermemoryalarm

      - alert: BrokerDiskAlarm
        expr: rabbitmq_alarms_free_disk_space_watermark == 1
        for: 30s
        labels: {severity: critical, code: broker_disk_alarm}
        annotations:
          summary: The broker on {{ $labels.host }} is low on disk space, which blocks publishers
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A broker has reached its limit of free disk space, so all brokers block publishers. Free space in
            /var/lib/rabbitmq's file system, or grow it.
          runbook_url: docs/alerts.md#brokerdiskalarm

      # The maximum, because a broker that was cut off reports outdated replicas for an idle queue.
      - alert: QueueNoQuorum
        expr: |
          max by (environment, application, queue) (bulkhead_queue_replicas_online)
            <= max by (environment, application, queue) (bulkhead_queue_replicas) / 2
        for: 1m
        labels: {severity: critical, code: queue_no_quorum}
        annotations:
          summary: Too few replicas of queue {{ $labels.queue }} are online
          command: >-
            bulkhead --environment {{ $labels.environment }}
            queues{{ with $labels.application }} --app {{ . }}{{ end }}
          description: >-
            At most half of a queue's replicas are online, so no message goes in or out. Bring back the brokers that
            have the others.
          runbook_url: docs/alerts.md#queuenoquorum

      - alert: QueueReplicaDown
        expr: |
          max by (environment, application, queue) (bulkhead_queue_replicas_online)
            < max by (environment, application, queue) (bulkhead_queue_replicas)
          unless on (environment) haproxy_server_status{proxy="rabbitmq", state="UP"} == 0
        for: 5m
        labels: {severity: warning, code: queue_replica_down, operations: suppress}
        annotations:
          summary: A replica of queue {{ $labels.queue }} is offline
          command: >-
            bulkhead --environment {{ $labels.environment }}
            queues{{ with $labels.application }} --app {{ . }}{{ end }}
          description: >-
            A replica of a queue is offline, although all brokers run. The queue may not survive the loss of another
            broker. Restart that replica's broker.
          runbook_url: docs/alerts.md#queuereplicadown

      - alert: QueueReplicaMissing
        expr: |
          max by (environment, queue) (bulkhead_queue_replicas)
            < on (environment) group_left () clamp_max(count by (environment) (up{job="rabbitmq"}), 3)
        for: 15m
        labels: {severity: warning, code: queue_replica_missing, operations: suppress}
        annotations:
          summary: Queue {{ $labels.queue }} has only {{ $value }} replicas
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A queue has fewer than three replicas, although there are more brokers. `status` shows the command that adds
            one.
          runbook_url: docs/alerts.md#queuereplicamissing

      - alert: DeadLetters
        expr: |
          max by (environment, application) (rabbitmq_detailed_queue_messages_ready{queue=~"(.+[.])?dead_letters"}) > 0
        for: 1m
        labels: {severity: warning, code: queue_dead_letters}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}{{ $value }} failed messages wait in the dead letter queue
          command: >-
            bulkhead --environment {{ $labels.environment }}
            dead-letters{{ with $labels.application }} --app {{ . }}{{ end }}
          description: >-
            Tasks were interrupted, timed out or rejected. Fix the cause and run
            `bulkhead dead-letters.retry`, or discard them.
          runbook_url: docs/alerts.md#deadletters
