---
- name: Write the exporters' units and settings
  bulkhead_files:
    files:
      - >-
        {%- set files = [] -%}
        {%- for name in __exporters_names -%}
          {%- set _ = files.extend([
                {'path': __exporters_directory ~ '/' ~ name, 'directory': true, 'mode': '0755'},
                {'path': __exporters_directory ~ '/' ~ name ~ '/web.yml', 'template': 'web.yml.j2', 'mode': '0644'},
                {'path': '/etc/systemd/system/' ~ name ~ '.service', 'template': 'exporter.service.j2',
                 'vars': {'exporter': name}, 'mode': '0644'}]) -%}
        {%- endfor -%}
        {{ files }}
      - path: "{{ __exporters_directory }}/prometheus-postgres-exporter/queries.yml"
        template: queries.yml.j2
        mode: "0644"
        when: "{{ 'prometheus-postgres-exporter' in exporters_ports }}"
      # A restored database may be older than the monitors, or come from another environment.
      - path: /etc/patroni/after-restore/monitoring.sql
        source: monitoring.sql
        mode: "0644"
        when: "{{ 'prometheus-postgres-exporter' in exporters_ports }}"
  register: __exporters_files
  notify: Restart the exporters
