---
# A release contains its Python environment. It needs Debian's Python and the application's packages from the host, and
# libpq, for a psycopg that does not bundle it. `status` tests the application's logins with amqp and psycopg2.
- name: Install packages for releases
  bulkhead_packages:
    name: >-
      {{ ['ca-certificates', 'libpq5', 'nftables', 'python3', 'python3-amqp', 'python3-psycopg2', 'zstd']
         + release_packages }}

- name: Create the application's group
  ansible.builtin.group:
    name: "{{ release_application }}"
    gid: "{{ release_user_id }}"
    system: true

- name: Read the groups of the application's user
  ansible.builtin.command:
    argv: [id, --groups, --name, "{{ release_application }}"]
  register: __release_groups
  changed_when: false # read-only
  check_mode: false
  failed_when: __release_groups.rc not in [0, 1] # 1: no such user yet

# It can read the host's key only while release_certificate_group allows it. Groups that an operator has added are kept.
- name: Create the application's user
  ansible.builtin.user:
    name: "{{ release_application }}"
    uid: "{{ release_user_id }}"
    group: "{{ release_application }}"
    groups: >-
      {{ __release_groups.stdout.split()[1:] | reject('eq', release_pki_group) | list + __release_more_groups }}
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin
