---
# Every minute instead of every night, so that it can be tested.
celery_schedules: >-
  {{ [{'name': 'housekeeping', 'task': 'forge.housekeeping', 'queue': 'maintenance', 'every_seconds': 60,
       'missed': 'catch_up'}]
     if application.celery | default('') == 'forge.celery:app' else application | schedules | celery_schedules }}
