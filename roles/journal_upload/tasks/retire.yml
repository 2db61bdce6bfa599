---
- name: Check whether the journal upload is installed
  ansible.builtin.stat:
    path: "{{ __journal_upload_settings }}"
    get_checksum: false
  register: __journal_upload_installed

- name: Stop the journal upload
  ansible.builtin.systemd_service:
    name: "{{ item }}"
    state: stopped
    enabled: false
  loop: "{{ __journal_upload_units | reverse }}"
  when: __journal_upload_installed.stat.exists

- name: Remove its units
  bulkhead_files:
    files:
      - path: "{{ __journal_upload_units | map('regex_replace', '^', '/etc/systemd/system/') }}"
        absent: true
      - path: "{{ __journal_upload_settings }}"
        absent: true
  when: __journal_upload_installed.stat.exists
