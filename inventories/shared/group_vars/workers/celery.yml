---
# Variables of the role, from the application's description.
celery_application: "{{ application.name }}"
celery_suffix: "{{ application_suffix }}"
celery_app: "{{ application.celery | default('') }}"
celery_queues: "{{ application | queues | celery_queues }}"
celery_schedules: "{{ application | schedules | celery_schedules }}"
celery_beat: "{{ application.beat | default([]) }}"
