---
# Settings of `release` for the queues and the scheduler.
__celery_release_settings:
  queues: "{{ celery_queues | map('combine', {'start_deadline_seconds': celery_start_deadline_seconds}) }}"
  beat: "{{ [__celery_beat_service] if celery_beat | length > 0 else [] }}"
__celery_beat_service:
  name: beat
  start_deadline_seconds: "{{ celery_start_deadline_seconds }}"
  drain_deadline_seconds: "{{ __celery_beat_drain_deadline_seconds }}"

# Time for the scheduler to finish writing and release its lease.
__celery_beat_drain_deadline_seconds: 15
