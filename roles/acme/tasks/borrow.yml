---
# A host serves its peers' certificates until it has its own, which a rate limit can delay for days.
- name: Read the other load balancers' certificates
  ansible.builtin.command:
    cmd: "{{ __acme_program }} export"
  delegate_to: "{{ item }}"
  loop: "{{ acme_load_balancers | reject('eq', inventory_hostname) }}"
  register: __acme_exports
  changed_when: false # only reads
  failed_when: false # they may be new too
  ignore_unreachable: true
  no_log: true

- name: Install the borrowed certificates
  ansible.builtin.command:
    cmd: "{{ __acme_program }} import"
    stdin: "{{ item }}"
  loop: "{{ __acme_exports.results | selectattr('rc', 'defined') | rejectattr('rc') | map(attribute='stdout') }}"
  register: __acme_import
  changed_when: __acme_import.stdout != ''
  no_log: true
