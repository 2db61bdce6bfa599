---
- name: Write the disk budget and its service
  bulkhead_files:
    files:
      - path: /etc/bulkhead/disk-reserve
        content: "{{ base_disk_reserve_megabytes }}\n"
        mode: "0644"
      - "{{ {'disk-watch': 'Restart bulkhead-disk'} | node_programs }}"
      - path: /etc/systemd/system/bulkhead-disk.service
        template: bulkhead-disk.service.j2
        mode: "0644"
        notify: Restart bulkhead-disk
  register: __base_disk_files

- name: Start bulkhead-disk
  bulkhead_service:
    name: bulkhead-disk.service
    state: started
    enabled: true
  when: not (ansible_check_mode and __base_disk_files is changed)
