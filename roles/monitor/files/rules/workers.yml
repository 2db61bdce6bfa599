---
# Workers, the scheduler, long-running commands and timers.
groups:
  - name: bulkhead-workers
    rules:
      - alert: QueueNoConsumer
        expr: |
          max by (environment, queue) (rabbitmq_detailed_queue_consumers) == 0
          and on (environment, queue) (
            bulkhead_queue_time_limit_seconds
            unless on (environment, application) min_over_time(application:deployed[1m]) == 0
          )
        for: 1m
        labels: {severity: critical, code: queue_no_consumer}
        annotations:
          summary: No worker consumes queue {{ $labels.queue }}
          command: bulkhead --environment {{ $labels.environment }} logs workers --queue {{ $labels.queue }} --since 10m
          description: >-
            A queue of the application has no consumer, so its jobs do not run. If the log is empty, run `bulkhead
            status`: the workers may be down or drained.
          runbook_url: docs/alerts.md#queuenoconsumer

      # Only a queue's leader reports it, so all brokers must respond.
      - alert: QueueMissing
        expr: |
          count by (environment, application, queue) (bulkhead_queue_time_limit_seconds)
          unless on (environment, queue) rabbitmq_detailed_queue_consumers
          unless on (environment) up{job="rabbitmq_queues"} == 0
          unless on (environment, application) bulkhead_release_info{release=""}
        for: 5m
        labels: {severity: critical, code: queue_missing}
        annotations:
          summary: Queue {{ $labels.queue }} does not exist
          command: bulkhead --environment {{ $labels.environment }} logs workers --queue {{ $labels.queue }} --since 10m
          description: >-
            No worker has declared a queue of the application. A queue that you have just added exists after the next
            deploy.
          runbook_url: docs/alerts.md#queuemissing

      # The first part is for rare tasks, and the second reports frequent ones sooner.
      - alert: TaskFailing
        expr: |
          sum by (environment, application, task) (increase(bulkhead_tasks_total{outcome="failed"}[1h])) >= 5
          unless sum by (environment, application, task) (increase(bulkhead_tasks_total{outcome="succeeded"}[1h])) > 0
          or sum by (environment, application, task) (increase(bulkhead_tasks_total{outcome="failed"}[5m])) >= 5
          unless sum by (environment, application, task) (increase(bulkhead_tasks_total{outcome="succeeded"}[2m])) > 0
        for: 30s
        labels: {severity: warning, code: task_failing}
        annotations:
          summary: "{{ with $labels.application }}{{ . }}: {{ end }}Task {{ $labels.task }} keeps failing"
          command: bulkhead --environment {{ $labels.environment }} logs workers --errors --since 1h
          description: >-
            A Celery task has failed at least five times, and does not succeed. The log has the tracebacks. If a deploy
            caused it, run `bulkhead rollback`.
          runbook_url: docs/alerts.md#taskfailing

      - alert: QueueStalled
        expr: |
          max by (environment, application, queue) (bulkhead_queue_oldest_message_age_seconds) > 30
          and max by (environment, application, queue) (rabbitmq_detailed_queue_consumers) > 0
          and max by (environment, application, queue) (rabbitmq_detailed_queue_messages_unacked) == 0
        for: 1m
        labels: {severity: warning, code: queue_stalled, operations: suppress}
        annotations:
          summary: Idle workers take no message from queue {{ $labels.queue }}
          command: >-
            bulkhead --environment {{ $labels.environment }}
            workers.restart{{ with $labels.application }} --app {{ . }}{{ end }}
          description: >-
            Messages have waited for over 30 s, although the queue's workers are connected and have nothing to do.
          runbook_url: docs/alerts.md#queuestalled

      - alert: QueueBacklog
        expr: |
          max by (environment, application, queue) (bulkhead_queue_oldest_message_age_seconds)
            > max by (environment, application, queue) (bulkhead_queue_time_limit_seconds) + 300
          and max by (environment, application, queue) (rabbitmq_detailed_queue_messages_unacked) > 0
        for: 5m
        labels: {severity: warning, code: queue_task_overdue}
        annotations:
          summary: A message has waited in queue {{ $labels.queue }} for {{ $value | humanizeDuration }}
          command: >-
            bulkhead --environment {{ $labels.environment }}
            queues{{ with $labels.application }} --app {{ . }}{{ end }}
          description: >-
            Workers are busy, and a message has waited 5 min longer than the queue's task time limit. If `queues` says
            that it is stuck, run `bulkhead workers.restart`. Otherwise the workers cannot keep up, which `status` does
            not report: raise `concurrency` or add hosts.
          runbook_url: docs/alerts.md#queuebacklog

      - alert: QueueUnlisted
        expr: |
          max by (environment, application, queue) (
            rabbitmq_detailed_queue_messages_ready{queue!~"(.+[.])?(dead_letters|celery_(delayed|running).*)"} > 0
            and rabbitmq_detailed_queue_consumers == 0
          )
          and on (environment) bulkhead_queue_time_limit_seconds
          unless on (environment, queue) bulkhead_queue_time_limit_seconds
        for: 15m
        labels: {severity: warning, code: queue_unlisted}
        annotations:
          summary: "{{ $value }} messages wait in queue {{ $labels.queue }}, which has no workers"
          command: >-
            bulkhead --environment {{ $labels.environment }}
            queues{{ with $labels.application }} --app {{ . }}{{ end }}
          description: >-
            Messages wait in a queue that `application.queues` omits. Add it there and converge, or route its tasks to
            another queue.
          runbook_url: docs/alerts.md#queueunlisted

      - alert: WorkerDown
        expr: bulkhead_service_up{kind="queues"} == 0
        for: 1m
        labels: {severity: warning, code: worker_down, operations: suppress}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}The worker of queue {{ $labels.name }} is not running on
            {{ $labels.host }}
          command: >-
            bulkhead --environment {{ $labels.environment }}
            logs {{ $labels.host }} --queue {{ $labels.name }}{{ with $labels.application }} --app {{ . }}{{ end }}
          description: >-
            A queue's worker is not running on a host that is not drained. If it was stopped by hand, `bulkhead undrain
            HOST` starts it.
          runbook_url: docs/alerts.md#workerdown

      - alert: WorkerDisconnected
        expr: bulkhead_worker_connected == 0
        for: 2m
        labels: {severity: warning, code: worker_disconnected, operations: suppress}
        annotations:
          summary: The worker of queue {{ $labels.queue }} on {{ $labels.host }} has no broker
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --queue {{ $labels.queue }}
          description: A worker runs, but is not connected to a broker. It keeps retrying; its log has the error.
          runbook_url: docs/alerts.md#workerdisconnected

      - alert: WorkerDrained
        expr: bulkhead_worker_drained == 1
        for: 4h
        labels: {severity: warning, code: worker_drained, operations: suppress}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}{{ $labels.host }} is still drained
          command: >-
            bulkhead --environment {{ $labels.environment }}
            undrain {{ $labels.host }}{{ with $labels.application }} --app {{ . }}{{ end }}
          description: A worker host is drained. Undrain it, or silence the alert if the work goes on.
          runbook_url: docs/alerts.md#workerdrained

      - alert: SchedulerInactive
        expr: max by (environment, application) (bulkhead_lease_held{kind="beat"}) == 0
        for: 2m
        labels: {severity: warning, code: scheduler_inactive}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}Scheduled jobs do not run
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            No host that reports metrics holds the scheduler's lease. The lease is in etcd, so check that first.
          runbook_url: docs/alerts.md#schedulerinactive

      - alert: SchedulerDown
        expr: bulkhead_service_up{kind="beat"} == 0
        for: 2m
        labels: {severity: warning, code: scheduler_down, operations: suppress}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}The scheduler is not running on {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --errors
          description: The scheduler is not running on a worker host, so that host cannot take over the schedule.
          runbook_url: docs/alerts.md#schedulerdown

      - alert: ProcessInactive
        expr: max by (environment, application, name) (bulkhead_lease_held{kind="singles"}) == 0
        for: 2m
        labels: {severity: warning, code: process_inactive}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}Process {{ $labels.name }} runs on no host
          command: bulkhead --environment {{ $labels.environment }} logs workers --errors
          description: >-
            A command that must run once in the cluster runs on no host that reports metrics. It keeps failing, or etcd
            cannot grant its lease.
          runbook_url: docs/alerts.md#processinactive

      - alert: ProcessDown
        expr: bulkhead_service_up{kind=~"processes|singles"} == 0
        for: 2m
        labels: {severity: warning, code: process_down, operations: suppress}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}Process {{ $labels.name }} is not running on
            {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --errors
          description: >-
            A long-running command is not running on a host. If it was stopped by hand, `bulkhead undrain HOST` starts
            it.
          runbook_url: docs/alerts.md#processdown

      - alert: TimerStopped
        expr: bulkhead_timer_enabled == 0
        for: 5m
        labels: {severity: warning, code: timer_stopped, operations: suppress}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}Timer {{ $labels.timer }} is stopped on {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: A timer of the application is stopped on a host. `status` shows the command that starts it.
          runbook_url: docs/alerts.md#timerstopped

      - alert: TimerInterrupted
        expr: bulkhead_timer_interrupted == 1
        for: 2m
        labels: {severity: warning, code: timer_interrupted}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}The last run of timer {{ $labels.timer }} on
            {{ $labels.host }} was interrupted
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A timer's last run did not finish, and is not repeated. Run its command with `bulkhead app.run` if it cannot
            wait for the next time.
          runbook_url: docs/alerts.md#timerinterrupted
