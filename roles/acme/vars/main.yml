---
# As in bulkhead/node/acme/settings.py.
__acme_directory: /etc/bulkhead/acme
__acme_program: /usr/local/lib/bulkhead/acme
__acme_dns_script: /usr/local/lib/bulkhead/acme-dns
__acme_apt_source: /etc/apt/sources.list.d/bulkhead-backports.list
__acme_apt_preferences: /etc/apt/preferences.d/bulkhead-lego
__acme_timer: /etc/systemd/system/bulkhead-acme.timer
__acme_service: /etc/systemd/system/bulkhead-acme.service

__acme_settings:
  names: "{{ acme_names | unique }}"
  directory_url: "{{ acme_directory_url }}"
  account_key: "{{ acme_account_key }}"
  thumbprint: "{{ acme_account_key | acme_thumbprint }}"
  environment: "{{ acme_environment }}"
  load_balancers: "{{ acme_load_balancers | length }}"
  email: "{{ acme_email }}"
  self_check: "{{ acme_self_check }}"
  dns_provider: "{{ acme_dns_provider }}"
  profile: "{{ acme_profile }}"
  preferred_chain: "{{ acme_preferred_chain }}"
  lego_options: "{{ acme_lego_options }}"
  lego_environment: >-
    {{ dict(acme_dns_credentials.keys() | zip(acme_dns_credentials.values() | map('string')))
       | combine({'EXEC_PATH': __acme_dns_script} if acme_dns_script else {})
       | combine({'LEGO_EAB': 'true', 'LEGO_EAB_KID': acme_eab_key_id, 'LEGO_EAB_HMAC': acme_eab_hmac_key}
                 if acme_eab_key_id else {}) }}

# Empty in a dry run before lego is installed.
__acme_lego_version: "{{ __acme_lego_package.stdout | regex_search('[0-9]+(\\.[0-9]+)+') or '' }}"
# From lego's changelog: the first version that supports a setting, and how to do without it.
__acme_lego_features:
  - {since: "4.14", used: "{{ acme_eab_key_id != '' }}", workaround: use a CA without external account binding}
  - {since: "4.22", used: "{{ acme_profile != '' }}", workaround: remove acme_profile}
  - {since: "4.30", used: "{{ acme_email == '' }}", workaround: set acme_email}
__acme_lego_lacks: >-
  {{ __acme_lego_features | selectattr('used') | selectattr('since', 'version', __acme_lego_version, '>') | list }}
__acme_lego_hint: install lego 4.30 or a later 4.x (docs/certificates.md#the-version-of-lego)

__acme_has_backports: "{{ __acme_suites.stdout_lines | select('match', 'trixie-backports/main ') | list | length > 0 }}"
# trixie-updates comes first, because repositories other than Debian's also have a suite named trixie.
__acme_mirror: >-
  {{ acme_backports_url
     or (__acme_suites.stdout_lines | select('match', 'trixie-updates/main ') | list
         + __acme_suites.stdout_lines | select('match', 'trixie/main ') | list)
        | map('split') | map('last') | first | default('') }}
