---
# Before the packages, whose own units would listen without TLS after a reboot.
- name: Write the units and their TLS settings
  bulkhead_files:
    files:
      - path: ["{{ __monitor_prometheus }}", "{{ __monitor_alertmanager }}"]
        directory: true
        mode: "0755"
      - path: "{{ __monitor_prometheus }}/web.yml"
        template: web.yml.j2
        vars: {clients: "{{ __monitor_addresses + monitor_clients }}"}
        mode: "0644"
        notify: Restart Prometheus
      - path: /etc/systemd/system/prometheus.service
        template: prometheus.service.j2
        mode: "0644"
        notify: Restart Prometheus
      - path: "{{ __monitor_alertmanager }}/web.yml"
        template: web.yml.j2
        vars: {clients: "{{ __monitor_addresses }}"}
        mode: "0644"
        notify: Restart Alertmanager
      - path: "{{ __monitor_alertmanager }}/cluster.yml"
        template: cluster.yml.j2
        vars: {clients: "{{ __monitor_addresses }}"}
        mode: "0644"
        notify: Restart Alertmanager
      - path: /etc/systemd/system/prometheus-alertmanager.service
        template: prometheus-alertmanager.service.j2
        mode: "0644"
        notify: Restart Alertmanager

- name: Install Prometheus and Alertmanager
  bulkhead_packages:
    name: [prometheus, prometheus-alertmanager, promtool]
    policy_rc_d: 101
  register: __monitor_install
