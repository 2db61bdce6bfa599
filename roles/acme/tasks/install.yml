---
# Cloud images already have the suite, and apt rejects a second entry for it with other options.
- name: List apt's suites
  ansible.builtin.command:
    argv: [apt-get, indextargets, --no-release-info, --format, $(RELEASE)/$(COMPONENT) $(REPO_URI)]
  register: __acme_suites
  changed_when: false # only reads
  check_mode: false

- name: Check that a Debian mirror is known
  ansible.builtin.assert:
    that: __acme_has_backports or __acme_mirror | length > 0
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: apt's sources have no entry for trixie main, so the mirror for lego is unknown.
      Set acme_backports_url to a Debian mirror.

- name: Pin lego to backports
  bulkhead_files:
    files:
      - path: "{{ __acme_apt_source }}"
        content: "deb {{ __acme_mirror }} trixie-backports main\n"
        mode: "0644"
        when: "{{ not __acme_has_backports }}"
      - path: "{{ __acme_apt_preferences }}"
        template: preferences.j2
        mode: "0644"
  register: __acme_apt

- name: Update the package index
  ansible.builtin.apt:
    update_cache: true
  when: __acme_apt is changed and not ansible_check_mode # noqa: no-handler - the next task needs it

- name: Install lego
  bulkhead_packages:
    name: [lego, openssl]

# If backports has no lego 4, the pin selects the old one in Debian 13. Debian's builds may not know their own version.
- name: Read lego's version
  ansible.builtin.command:
    argv: [dpkg-query, --show, lego]
  register: __acme_lego_package
  changed_when: false # only reads
  failed_when: false # a dry run has not installed it
  check_mode: false

- name: Check that this lego supports the settings
  ansible.builtin.assert:
    that: __acme_lego_version is version('5', '<') and __acme_lego_lacks | length == 0
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: lego {{ __acme_lego_version }} cannot obtain certificates with these settings.
      To fix that,
      {{ __acme_lego_lacks | map(attribute='workaround') | join(' and ') ~ ', or ' if __acme_lego_lacks else ''
      }}{{ __acme_lego_hint }}.
  when: __acme_lego_version != ''

- name: Report a lego without ARI
  bulkhead_warning:
    lines:
      - >-
        lego {{ __acme_lego_version }} does not replace revoked certificates, and rate limits can refuse its renewals.
        To fix that, {{ __acme_lego_hint }}.
  when: __acme_lego_version != '' and __acme_lego_version is version('4.20', '<')
