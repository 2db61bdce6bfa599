---
- name: Write the settings and the services
  bulkhead_files:
    files:
      - path: /etc/bulkhead
        directory: true
        mode: "0755"
      - path: /etc/bulkhead/volume-backup.json
        template: settings.json.j2
        mode: "0600"
        secret: true
      - path: "{{ volume_backups_volumes | selectattr('key', 'defined') | map(attribute='path') }}" # a bucket's mirror
        directory: true
        owner: "{{ volume_backups_user or 'root' }}"
        mode: "0700"
      - "{{ ['volume-backup'] | node_programs }}"
      - path: /etc/systemd/system/volume-backup@.service
        template: volume-backup.service.j2
        mode: "0644"
      - path: /etc/systemd/system/volume-backup.timer
        template: volume-backup.timer.j2
        mode: "0644"
        notify: Restart the timers of the volumes' backups
      - path: /etc/systemd/system/volume-backup-drill.timer
        template: drill.timer.j2
        mode: "0644"
        notify: Restart the timers of the volumes' backups
      - path: /etc/systemd/system/volume-backup-missing.timer
        template: missing.timer.j2
        mode: "0644"
        notify: Restart the timers of the volumes' backups
  register: __volume_backups_files
