---
- name: Write the targets, the rules and the receivers
  bulkhead_files:
    files:
      - path: "{{ __monitor_prometheus }}/haproxy-password"
        content: "{{ monitor_haproxy_password }}"
        group: prometheus
        mode: "0640"
        secret: true
      - path: "{{ __monitor_prometheus }}/bulkhead-rules.yml"
        content: "{{ __monitor_rules.bulkhead }}"
        mode: "0644"
        validate: promtool check rules %s
        notify: Reload Prometheus
      - path: "{{ __monitor_prometheus }}/custom-rules.yml"
        content: "{{ __monitor_rules.custom }}"
        mode: "0644"
        validate: promtool check rules %s
        notify: Reload Prometheus
      - path: "{{ __monitor_prometheus }}/prometheus.yml"
        template: prometheus.yml.j2
        mode: "0644"
        validate: promtool check config %s
        notify: Reload Prometheus
      - path: "{{ __monitor_alertmanager }}/notifications.tmpl"
        source: notifications.tmpl
        mode: "0644"
        notify: Reload Alertmanager
      - path: "{{ __monitor_alertmanager }}/alertmanager.yml"
        template: alertmanager.yml.j2
        group: prometheus
        mode: "0640"
        secret: true
        validate: amtool check-config %s
        notify: Reload Alertmanager
  register: __monitor_files
