---
- name: Write the settings, the schedules and the scheduler's unit
  bulkhead_files:
    files:
      - path: /etc/bulkhead/release{{ celery_suffix }}.d/celery.json
        content: "{{ __celery_release_settings | to_nice_json(sort_keys=true) }}\n"
        mode: "0644"
      - path: /etc/{{ celery_application }}/schedules.json
        content: "{{ celery_schedules | to_nice_json(sort_keys=true) }}\n"
        group: "{{ celery_application }}"
        mode: "0640"
        notify: application settings changed
      - path: /etc/systemd/system/{{ celery_application }}-beat@.service
        template: beat.service.j2
        mode: "0644"
        when: "{{ celery_beat | length > 0 }}"
        notify: [Reload systemd, application settings changed]

- name: Write the queue units
  bulkhead_files:
    files:
      - path: /etc/systemd/system/{{ celery_application }}-queue-{{ queue.name }}@.service
        template: queue.service.j2
        mode: "0644"
        notify: [Reload systemd, application settings changed]
  loop: "{{ celery_queues }}"
  loop_control:
    loop_var: queue
    label: "{{ queue.name }}"
