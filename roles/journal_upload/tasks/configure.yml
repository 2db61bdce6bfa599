---
# Debian builds systemd-journal-remote without a check of the client's certificate, so socat terminates TLS. `status`
# uses ss of iproute2.
- name: Install systemd's journal upload
  bulkhead_packages:
    name: [iproute2, socat, systemd-journal-remote]
    policy_rc_d: 101

- name: Write the units and the size of the copy
  bulkhead_files:
    files:
      - path: "{{ __journal_upload_settings | dirname }}"
        directory: true
        mode: "0755"
      - path: "{{ __journal_upload_settings }}"
        content: |
          [Remote]
          MaxUse={{ journal_upload_megabytes }}M
          MaxFileSize={{ [journal_upload_megabytes // 8, 8] | max }}M
          KeepFree=64M
        mode: "0644"
        notify: Restart the journal upload
      - path: /etc/systemd/system/bulkhead-journal-remote.socket
        template: remote.socket.j2
        mode: "0644"
      - path: /etc/systemd/system/bulkhead-journal-remote.service
        template: remote.service.j2
        mode: "0644"
        notify: Restart the journal upload
      - path: /etc/systemd/system/bulkhead-journal-tls.service
        template: tls.service.j2
        mode: "0644"
        notify: Restart the journal upload
      - path: /etc/systemd/system/bulkhead-journal-upload.service
        template: upload.service.j2
        mode: "0644"
        notify: Restart the journal upload
  register: __journal_upload_files

- name: Start the journal upload
  bulkhead_service:
    name: "{{ item }}"
    state: started
    enabled: true
  loop: [bulkhead-journal-tls.service, bulkhead-journal-upload.service]
  when: not (ansible_check_mode and __journal_upload_files is changed)
