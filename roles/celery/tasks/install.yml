---
# Role release, which runs before this one, creates the user, the directories and the program that switches releases.
- name: Install the worker
  bulkhead_files:
    files:
      - "{{ ['queue_worker.py'] | node_programs(celery_suffix) }}"
