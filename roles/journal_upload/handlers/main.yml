---
- name: Restart the journal upload
  ansible.builtin.systemd_service:
    name: "{{ item }}"
    state: restarted
    daemon_reload: true
  loop: "{{ __journal_upload_services }}"
  when: __journal_upload_is_on and not ansible_check_mode
