---
# First, because it makes systemd read changed units.
- name: Start the renewal timer
  bulkhead_service:
    name: bulkhead-acme.timer
    enabled: true
    state: started
  when: not (ansible_check_mode and __acme_files is changed)

# One host at a time: the CA would give concurrent requests of one account the same order.
- name: Obtain the certificates
  ansible.builtin.command:
    cmd: "{{ __acme_program }} renew"
  throttle: 1
  register: __acme_renewal
  changed_when: "': installed' in __acme_renewal.stdout"
  when: not ansible_check_mode

- name: List the names without a valid certificate
  ansible.builtin.command:
    cmd: "{{ __acme_program }} missing"
  register: __acme_missing
  changed_when: false # only reads
  when: not ansible_check_mode

- name: Borrow their certificates
  ansible.builtin.include_tasks: borrow.yml
  when: __acme_missing.stdout | default('') != ''

- name: Report missing certificates
  bulkhead_warning:
    lines: "{{ __acme_renewal.stderr_lines }}"
  when: __acme_renewal.stderr | default('') != ''
