---
- name: Create the group of the exporter that reads the meter's metrics
  ansible.builtin.group:
    name: prometheus
    system: true

- name: Write the programs and the maintenance page of each additional application
  bulkhead_files:
    files:
      - path: "{{ haproxy_directory }}/maps"
        directory: true
        mode: "0755"
      - "{{ ['haproxy-marks', 'haproxy-maintenance'] | node_programs(item.suffix) }}"
      - path: "{{ haproxy_directory }}/maps/maintenance{{ item.suffix }}.map"
        content: ""
        keep: true
        mode: "0644"
      - path: "{{ haproxy_directory }}/maintenance{{ item.suffix }}.html"
        content: "{{ item.maintenance_file | project_page if item.maintenance_file else '' }}"
        mode: "0644"
        notify: Reload haproxy
  loop: "{{ haproxy_sites }}"
  loop_control:
    label: "{{ item.suffix[1:] }}"

# If HAProxy rejects the new configuration, none of these files changes, and the running process is not affected.
- name: Write programs, units, maps, certificates and the configuration
  bulkhead_files:
    files:
      - path:
          - "{{ haproxy_directory }}/maps"
          - /etc/systemd/system/haproxy.service.d
        directory: true
        mode: "0755"
      - path: "{{ haproxy_directory }}/certificates"
        directory: true
        mode: "0700"

      # For drain marks, kill switches, old workers and traffic figures.
      - >-
        {{ {'haproxy-marks': [], 'haproxy-block': [], 'haproxy-drain': [], 'haproxy-old-workers': [],
            'haproxy-maintenance': [], 'haproxy-meter': 'Restart the meter'} | node_programs }}
      # Settings of these programs.
      - path: "{{ haproxy_directory }}/bulkhead.json"
        content: "{{ __haproxy_settings | to_nice_json }}\n"
        mode: "0644"

      - path: /etc/systemd/system/haproxy.service.d/bulkhead.conf
        template: bulkhead.conf.j2
        mode: "0644"
        notify: Restart haproxy
      - path: /etc/systemd/system/haproxy-meter.service
        template: haproxy-meter.service.j2
        mode: "0644"
        notify: Restart the meter
      # No handler: they start again with each new HAProxy worker.
      - path: /etc/systemd/system/haproxy-log.socket
        source: haproxy-log.socket
        mode: "0644"
      - path: /etc/systemd/system/haproxy-log@.service
        source: haproxy-log@.service
        mode: "0644"
      - path: /etc/systemd/system/haproxy-old-workers.service
        source: haproxy-old-workers.service
        mode: "0644"

      # Those programs change these maps, so existing ones are never overwritten.
      - path:
          - "{{ haproxy_directory }}/maps/drain.map"
          - "{{ haproxy_directory }}/maps/failover.map"
          - "{{ haproxy_directory }}/maps/maintenance.map"
          - "{{ haproxy_directory }}/maps/client.map"
          - "{{ haproxy_directory }}/maps/path.map"
          - "{{ haproxy_directory }}/maps/repository.map"
        content: ""
        keep: true
        mode: "0644"

      - path: "{{ haproxy_directory }}/maintenance.html"
        content: "{{ haproxy_maintenance_file | project_page if haproxy_maintenance_file else '' }}"
        mode: "0644"
        notify: Reload haproxy
      - path: "{{ haproxy_directory }}/hold.lua"
        source: hold.lua
        mode: "0644"
        notify: Reload haproxy
      - path: "{{ haproxy_directory }}/failover.lua"
        source: failover.lua
        mode: "0644"
        notify: Reload haproxy
      - "{{ haproxy_certificates | haproxy_certificate_files(haproxy_directory ~ '/certificates') }}"
      # The operators' password.
      - path: "{{ haproxy_directory }}/users.cfg"
        template: "{{ haproxy_template | dirname }}/users.cfg.j2"
        mode: "0600"
        secret: true
        notify: Reload haproxy
      - path: "{{ haproxy_directory }}/haproxy.cfg"
        template: "{{ haproxy_template }}"
        mode: "0644"
        validate: haproxy -c -f %s -f {{ haproxy_directory }}/users.cfg
        notify: Reload haproxy
  register: __haproxy_files
