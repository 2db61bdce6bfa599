---
- name: Write the disk budget and its service
  bulkhead_files:
    files:
      - path: /etc/bulkhead
        directory: true
        mode: "0755"
      - path: /etc/bulkhead/disk-reserve
        content: "{{ base_disk_reserve_megabytes }}\n"
        mode: "0644"
      - "{{ {'disk-watch': 'Restart bulkhead-disk'} | node_programs }}"
      - path: /etc/systemd/system/bulkhead-disk.service
        template: bulkhead-disk.service.j2
        mode: "0644"
        notify: Restart bulkhead-disk
  when: base_disk_budget
  register: __base_disk_files

- name: Start bulkhead-disk
  bulkhead_service:
    name: bulkhead-disk.service
    state: started
    enabled: true
  when: base_disk_budget and not (ansible_check_mode and __base_disk_files is changed)

- name: Stop bulkhead-disk
  ansible.builtin.systemd_service:
    name: bulkhead-disk.service
    state: stopped
    enabled: false
  when: not base_disk_budget and __base_has_disk_budget

- name: Remove the disk budget
  bulkhead_files:
    files:
      - path:
          - /run/bulkhead-disk/config
          - /run/bulkhead-disk/usage.json
          - /etc/systemd/system/bulkhead-disk.service
          - /etc/bulkhead/disk-reserve
        absent: true
  when: not base_disk_budget and __base_has_disk_budget
