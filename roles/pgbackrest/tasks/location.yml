---
# For database hosts, before any play that depends on where the repositories are.
- name: Read where the backups went until now
  ansible.builtin.command:
    argv: [sed, --quiet, p, /etc/pgbackrest/repositories]
  check_mode: false # read-only
  changed_when: false # read-only
  failed_when: false # a new host has no such file
  register: __pgbackrest_before

# `bulkhead` keeps the repositories where they are. Plain ansible-playbook cannot, and neither can a host that is no
# longer a builder or a database host.
- name: Refuse to move the backups unless the inventory names their place
  ansible.builtin.assert:
    that:
      - __pgbackrest_left | select('in', __pgbackrest_eligible) | length == 0
      - __pgbackrest_before.stdout_lines | select('in', __pgbackrest_names) | length > 0
    quiet: true
    fail_msg: >-
      The backups would move from {{ __pgbackrest_before.stdout_lines | join(', ') }} to
      {{ __pgbackrest_names | join(', ') }}. List the hosts that should store them in the group `backups`
      (docs/backups.md), then converge again.
  vars:
    __pgbackrest_left: >-
      {{ __pgbackrest_before.stdout_lines | select('in', groups.all) | reject('in', __pgbackrest_names) }}
    __pgbackrest_eligible: "{{ groups | tier_hosts(group='databases') + groups | tier_hosts(group='builders') }}"
  when: not pgbackrest_s3 and __pgbackrest_left | length > 0 and groups | tier_hosts(group='backups') | length == 0
  any_errors_fatal: true

- name: Read the digest of the host's backup key
  ansible.builtin.command:
    argv:
      - sh
      - -c
      - grep --no-messages '^repo1-cipher-pass=' /etc/pgbackrest/pgbackrest.conf | cut -d= -f2- | head -c -1 | sha256sum
  check_mode: false # read-only
  changed_when: false # read-only
  register: __pgbackrest_present_key

- name: Refuse to replace a backup key that the secrets lack
  ansible.builtin.assert:
    that:
      - __pgbackrest_present_key.stdout[:64] in __pgbackrest_known_keys | map('hash', 'sha256') | list
    quiet: true
    fail_msg: >-
      postgres_backup_key differs from the key on {{ inventory_hostname }}, which the existing backups need. Restore
      the earlier secrets file, or see docs/team.md#rotate-passwords.
  vars:
    __pgbackrest_known_keys: "{{ ['', pgbackrest_key] + pgbackrest_old_keys }}" # a new host has none
  any_errors_fatal: true
