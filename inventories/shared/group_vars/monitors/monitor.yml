---
monitor_environment: "{{ environment_name }}"
monitor_members: "{{ exporters_monitors }}"
monitor_jobs: "{{ groups | scrape_jobs(hostvars) }}"
monitor_haproxy_user: operator{{ login_suffix }}
monitor_haproxy_password: "{{ haproxy_stats_password }}"
monitor_applications: "{{ additional_applications }}"
monitor_removed_applications: "{{ removed_applications }}"
