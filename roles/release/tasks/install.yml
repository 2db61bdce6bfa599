---
# A release contains its Python environment. It needs Debian's Python and the application's packages from the node, and
# libpq, for a psycopg that does not bundle it.
- name: Install packages for releases
  bulkhead_packages:
    name: "{{ ['ca-certificates', 'libpq5', 'python3', 'zstd'] + release_packages }}"

- name: Create the application's group
  ansible.builtin.group:
    name: "{{ release_application }}"
    gid: "{{ release_user_id }}"
    system: true

- name: Create the application's user
  ansible.builtin.user:
    name: "{{ release_application }}"
    uid: "{{ release_user_id }}"
    group: "{{ release_application }}"
    groups: ["{{ release_certificate_group }}"]
    append: true
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin
