---
- name: Write programs, units and settings
  bulkhead_files:
    files:
      - path: /etc/garage
        directory: true
        mode: "0755"
      - path: [/var/lib/garage, /var/lib/garage/data, /var/lib/garage/meta]
        directory: true
        owner: garage
        group: garage
        mode: "0700"
      - path: /etc/garage/secret
        content: "{{ garage_cluster_password | hash('sha256') }}"
        owner: garage
        mode: "0600"
        secret: true
      - path: /etc/garage/member.json
        content: "{{ __garage_member | to_nice_json }}\n"
        owner: garage
        mode: "0600"
        secret: true
        notify: Restart garage-watch
      - path: /etc/garage.toml
        template: garage.toml.j2
        mode: "0644"
        notify: Restart Garage's members one at a time
      - path: /etc/garage/hold.lua
        source: "{{ role_path }}/files/hold.lua"
        mode: "0644"
        notify: Reload garage-proxy
      - path: /etc/garage/haproxy.cfg
        template: haproxy.cfg.j2
        mode: "0644"
        validate: /usr/sbin/haproxy -c -q -f %s
        notify: Reload garage-proxy
      - path: /usr/local/sbin/garage
        content: "#!/bin/sh\nexec {{ __garage_home }}/garage \"$@\"\n"
        mode: "0755"
        notify: Restart Garage's members one at a time
      - "{{ {'garage-member': 'Restart garage-watch'} | node_programs }}"
      - path: /etc/systemd/system/garage.service
        template: garage.service.j2
        mode: "0644"
        notify: Restart Garage's members one at a time
      - path: /etc/systemd/system/garage-proxy.service
        template: garage-proxy.service.j2
        mode: "0644"
        notify: Restart Garage's members one at a time
      - path: /etc/systemd/system/garage-watch.service
        template: garage-watch.service.j2
        mode: "0644"
        notify: Restart garage-watch
  register: __garage_files
