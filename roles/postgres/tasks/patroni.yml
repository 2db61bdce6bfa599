---
- name: Write Patroni's requirements file
  bulkhead_files:
    files:
      - path: "{{ __postgres_patroni_directory }}"
        directory: true
        mode: "0755"
      - path: "{{ __postgres_patroni_directory }}/requirements.txt"
        content: "{{ __postgres_patroni_requirements }}\n"
        mode: "0644"
        notify: Restart PostgreSQL's members # also if a run is interrupted after the installation

- name: Read the installed version
  ansible.builtin.command:
    argv: ["{{ __postgres_patroni_directory }}/bin/patroni", --version]
  check_mode: false # read-only
  changed_when: false # read-only
  failed_when: false # a new host has none
  register: __postgres_patroni_installed

- name: Install Patroni into a virtual environment
  ansible.builtin.pip:
    requirements: "{{ __postgres_patroni_directory }}/requirements.txt"
    virtualenv: "{{ __postgres_patroni_directory }}"
    virtualenv_command: /usr/bin/python3 -m venv
    virtualenv_site_packages: true
    extra_args: --no-deps --require-hashes
  environment: "{{ postgres_pip_environment }}"
  # In a dry run, pip or the requirements file may not exist yet.
  when:
    - not ansible_check_mode
    - __postgres_patroni_version not in __postgres_patroni_installed.stdout | default('') | split
  notify: Restart PostgreSQL's members

- name: Put its patronictl ahead of Debian's in root's PATH
  ansible.builtin.file:
    path: /usr/local/bin/patronictl
    src: "{{ __postgres_patroni_directory }}/bin/patronictl"
    state: link
    force: true # in a dry run, the file may not exist yet
  tags: covered

- name: Let later converges check the link to patronictl
  bulkhead_check:
    succeeds: test /usr/local/bin/patronictl -ef {{ __postgres_patroni_directory }}/bin/patronictl
