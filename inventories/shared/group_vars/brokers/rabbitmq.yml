---
rabbitmq_members: "{{ groups[brokers_group] | node_servers(hostvars) }}"
rabbitmq_cluster_name: bulkhead-{{ environment_name }}
rabbitmq_memory_megabytes: "{{ node_memory_megabytes | memory_share('brokers') }}"

# One virtual host for each application, with a queue for dead letters. The delivery limit is not too low, because each
# message that a drained worker returns counts as a delivery.
rabbitmq_virtual_hosts: "{{ query('per_application', '__rabbitmq_virtual_host') }}"
__rabbitmq_virtual_host: {name: "{{ application.name }}", delivery_limit: 10, dead_letters: dead_letters}

rabbitmq_login_names: "{{ [application.name, 'operator'] + additional_applications }}"
rabbitmq_users: >-
  {{ query('per_application', '__rabbitmq_application') + __rabbitmq_operators | map('combine', __rabbitmq_read_only) }}
__rabbitmq_application:
  name: "{{ application.name }}{{ login_suffix }}"
  password: "{{ rabbitmq_application_password }}"
  permissions:
    - virtual_host: "{{ application.name }}"
      configure: "^({{ __rabbitmq_application_names }})$"
      write: "^({{ __rabbitmq_application_names }}|amq\\.default)$"
      read: "^({{ __rabbitmq_application_names }})$"
# For `bulkhead queues`, monitoring and dead letters.
__rabbitmq_operators: >-
  {{ [{'name': 'operator' ~ login_suffix, 'password': rabbitmq_operator_password}]
     + previous_passwords | previous_logins('rabbitmq_operator_password', 'operator') }}
__rabbitmq_read_only:
  tags: [monitoring]
  permissions: "{{ query('per_application', '__rabbitmq_may_read') }}"
__rabbitmq_may_read: {virtual_host: "{{ application.name }}", configure: "^$", write: "^$", read: ".*"}

# Names that the application can use for queues and exchanges: its own name as a prefix, the queues in its description,
# and Celery's own: delayed tasks (celery_delayed_...), remote control (...celery.pidbox and reply.celery.pidbox),
# events (celeryev...), results (a UUID).
__rabbitmq_application_names: >-
  {{ ([application.name ~ '([._-].*)?']
      + application | queues | map(attribute='name') | map('replace', '.', '[.]') | list
      + ['celery.*', 'reply\.celery\..*', '.*\.celery\.pidbox', '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}'])
     | join('|') }}

rabbitmq_consumer_timeout_seconds: "{{ query('per_application', '__rabbitmq_consumer_timeout') | max }}"
__rabbitmq_consumer_timeout: "{{ application | queues | rabbitmq_consumer_timeout }}"

# The same in all tiers, which can share a host (all/pki.yml).
pki_alternative_names: "{{ __pki_tier_names }}"
