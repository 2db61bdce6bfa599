---
- name: Write the weekly update of HAProxy and nginx
  bulkhead_files:
    files:
      - "{{ ['proxy-update'] | node_programs }}"
      - path: /usr/local/lib/bulkhead/apt-install.sh
        source: apt-install.sh
        mode: "0755"
      - path: /etc/systemd/system/bulkhead-proxy-update.service
        template: bulkhead-proxy-update.service.j2
        mode: "0644"
      - path: /etc/systemd/system/bulkhead-proxy-update.timer
        template: bulkhead-proxy-update.timer.j2
        mode: "0644"
  register: __base_proxy_update_files

- name: Start its timer
  bulkhead_service:
    name: bulkhead-proxy-update.timer
    state: started
    enabled: true
  when: not (ansible_check_mode and __base_proxy_update_files is changed)
