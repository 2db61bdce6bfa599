---
__base_packages:
  - ca-certificates
  - curl
  - openssh-server
  - python3-apt
  - python3-cronsim # before the programs, which running timers load at once
  - sudo

# Same as FORMAT in bulkhead/__init__.py, which explains it.
__base_format: "{{ 2 if __base_application_commands else 1 }}"

# Collects all facts in one round trip. In a container, /proc/sys is read-only and CAP_SYS_TIME (bit 25) is missing.
__base_look: |
  . /etc/os-release
  if test "$ID $VERSION_ID" != "debian 13"; then
    echo {{ inventory_hostname | quote }}" runs $ID $VERSION_ID, but nodes need Debian 13. Reinstall the host" \
      "with Debian 13, or remove it from the inventory." >&2
    exit 1
  fi
  test -w /proc/sys/net/core/somaxconn && echo own-kernel-settings
  effective=$(sed -n 's/^CapEff:[[:space:]]*/0x/p' /proc/self/status)
  test $(( effective >> 25 & 1 )) -eq 1 && echo own-clock
  test "$(uname -n)" = {{ inventory_hostname | quote }} && echo own-name
  test -e {{ __base_hosts_template }} && echo hosts-template
  grep -qs NOPASSWD {{ __base_sudoers }} && echo operators
  dpkg-query --show --showformat='${db:Status-Status} ${Package} ${Provides}\n' \
    | grep '^installed .*time-daemon' | grep -qv ' systemd-timesyncd ' && echo other-time-daemon
  test -e /etc/systemd/system/sysinit.target.wants/systemd-timesyncd.service && echo timesyncd-enabled
  systemctl --quiet is-active systemd-timesyncd.service && echo timesyncd-runs
  true

# Facts from preflight.
__base_own_kernel_settings: "{{ 'own-kernel-settings' in __base_host.stdout_lines }}"
__base_may_set_clock: "{{ 'own-clock' in __base_host.stdout_lines }}"
__base_has_other_time_daemon: "{{ 'other-time-daemon' in __base_host.stdout_lines }}"
__base_clock_is_set_up: >-
  {{ 'timesyncd-enabled' in __base_host.stdout_lines
     and ('timesyncd-runs' in __base_host.stdout_lines or not __base_may_set_clock) }}

# With `manage_etc_hosts: true`, cloud-init writes /etc/hosts from this template at each boot.
__base_hosts_template: /etc/cloud/templates/hosts.debian.tmpl
__base_hosts_files: >-
  {{ ['/etc/hosts'] + ([__base_hosts_template] if 'hosts-template' in __base_host.stdout_lines else []) }}
# Debian's installer and cloud-init also map the host's name to this address, and programs use it first. A broker does
# not listen there and could not connect to itself.
__base_loopback_name: "{{ '127[.]0[.]1[.]1\\s' if 'own-name' in __base_host.stdout_lines else '' }}"

__base_sudoers: /etc/sudoers.d/bulkhead-operators
__base_former_keys: >-
  {{ __base_without_account | map('regex_replace', '^(.*)$', '/home/\1/.ssh/authorized_keys') }}
__base_admins: "{{ base_operators | admins }}"
# A deployer or viewer may have been an admin, with an account.
__base_without_account: >-
  {{ base_former_operators + base_operators | reject('in', __base_admins) | map(attribute='name') | list }}
__base_restricted_keys: "{{ base_operators | restricted_keys }}"
__base_entry: /usr/local/lib/bulkhead/entry
__base_entry_account: bulkhead-entry  # as in bulkhead/config/role.py
__base_entry_home: /var/lib/bulkhead-entry

__base_application_commands: >-
  {{ additional_applications | default([]) | zip(application_slots | default([])) | map('join', ' reserve ')
     + removed_applications | default([]) | product(['stop']) | map('join', ' ') }}
