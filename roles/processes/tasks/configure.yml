---
- name: Install the reader of cron expressions
  bulkhead_packages:
    name: [python3-cronsim]

- name: Write the programs and their settings
  bulkhead_files:
    files:
      - "{{ ['process', 'timer'] | node_programs(processes_suffix) }}"
      - path: /etc/bulkhead/release{{ processes_suffix }}.d/processes.json
        content: "{{ __processes_services | to_nice_json(sort_keys=true) }}\n"
        mode: "0644"
        notify: application settings changed
      - path: /etc/bulkhead/release{{ processes_suffix }}.d/timers.json
        content: "{{ __processes_timers | to_nice_json(sort_keys=true) }}\n"
        mode: "0644"

- name: Write the units of long-running commands
  bulkhead_files:
    files:
      - path: /etc/systemd/system/{{ processes_application }}-process-{{ process.name }}@.service
        template: process.service.j2
        mode: "0644"
        notify:
          - Reload systemd
          - application settings changed
  loop: "{{ ['processes', 'singles'] | map('extract', __processes_services) | flatten }}"
  loop_control:
    loop_var: process
    label: "{{ process.name }}"

- name: Write the timers
  bulkhead_files:
    files:
      - path: /etc/systemd/system/{{ processes_application }}-timer-{{ timer.name }}.service
        template: timer.service.j2
        mode: "0644"
        notify: Reload systemd
      - path: /etc/systemd/system/{{ processes_application }}-timer-{{ timer.name }}.timer
        template: timer.timer.j2
        mode: "0644"
        notify: Reload systemd
  loop: "{{ processes_timers }}"
  loop_control:
    loop_var: timer
    label: "{{ timer.name }}"
