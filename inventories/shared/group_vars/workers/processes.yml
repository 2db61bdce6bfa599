---
# Variables of the role, from the application's description.
processes_application: "{{ application.name }}"
processes_suffix: "{{ application_suffix }}"
processes_commands: "{{ application | processes }}"
processes_timers: "{{ application | timers }}"
