---
__journal_upload_is_on: "{{ journal_upload_receiver | length > 0 }}"
# Also in bulkhead/config/tiers.py.
__journal_upload_port: 19532
__journal_upload_socket: /run/bulkhead-journal.sock
__journal_upload_services:
  - bulkhead-journal-remote.service
  - bulkhead-journal-tls.service
  - bulkhead-journal-upload.service
__journal_upload_units: "{{ ['bulkhead-journal-remote.socket'] + __journal_upload_services }}"
__journal_upload_settings: /etc/systemd/journal-remote.conf.d/bulkhead.conf
