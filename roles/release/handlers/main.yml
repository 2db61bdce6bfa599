---
# The order matters. Those with `throttle` return when the host serves requests again.
- name: Reload systemd
  ansible.builtin.systemd_service:
    daemon_reload: true

# After a reload, systemd passes a running unit's new limits to the kernel only when another unit starts in its slice.
- name: Apply the memory limits
  ansible.builtin.shell:
    cmd: |
      set -eo pipefail
      for slice in $(systemctl show --value --property=Slice {{ __release_limited_units }} | sort -u); do
          systemd-run --scope --quiet --collect --slice="$slice" true
      done
    executable: /bin/bash
  listen: Reload systemd
  changed_when: true

- name: Renew the system's trusted CAs
  ansible.builtin.command:
    cmd: update-ca-certificates
  changed_when: true

- name: Restart bulkhead-catch-up
  ansible.builtin.systemd_service:
    name: bulkhead-catch-up{{ release_suffix }}.service
    state: "{{ 'restarted' if release_hosts | length > 1 else 'stopped' }}"
    enabled: "{{ release_hosts | length > 1 }}"
    daemon_reload: true
  when: not ansible_check_mode

- name: Reload bulkhead-egress
  ansible.builtin.systemd_service:
    name: bulkhead-egress{{ release_suffix }}.service
    state: "{{ 'reloaded' if release_denied_addresses | length > 0 else 'stopped' }}"
    enabled: "{{ release_denied_addresses | length > 0 }}"
    daemon_reload: true
  when: not ansible_check_mode

- name: Restart bulkhead-memory
  ansible.builtin.systemd_service:
    name: bulkhead-memory.service
    state: restarted
    daemon_reload: true
  when: not ansible_check_mode

- name: Restart the sockets
  bulkhead_rolling:
    command:
      cmd: /usr/local/lib/bulkhead/release{{ release_suffix }} restart
      removes: /usr/local/lib/bulkhead/release{{ release_suffix }}   # missing if the first run failed early
  throttle: 1
  register: __release_restarted
  changed_when: "'restarted' in __release_restarted.stdout"

- name: Reload the application after a first or expired certificate
  ansible.builtin.assert: {that: true, quiet: true}
  when: __pki_affects_application | default(true)
  listen: node certificate changed
  changed_when: true
  notify: application settings changed

- name: Reload the application
  bulkhead_rolling:
    command:
      cmd: /usr/local/lib/bulkhead/release{{ release_suffix }} reload
      removes: /usr/local/lib/bulkhead/release{{ release_suffix }}   # missing if the first run failed early
  throttle: 1
  listen: application settings changed
  register: __release_reloaded
  changed_when: __release_reloaded.stdout is search('reloaded|restarted')
