---
# Installed alongside Debian's package, which still provides the unit and the dependencies.
- name: Install pip
  bulkhead_packages:
    name: [python3-pip, python3-venv]

- name: Write Patroni's requirements file
  bulkhead_files:
    files:
      - path: "{{ __postgres_patroni_directory }}"
        directory: true
        mode: "0755"
      - path: "{{ __postgres_patroni_directory }}/requirements.txt"
        content: "{{ lookup('ansible.builtin.file', 'patroni-requirements.txt') }}\n"
        mode: "0644"
        notify: Restart PostgreSQL's members # also if a run is interrupted after the next task

- name: Install Patroni into a virtual environment
  ansible.builtin.pip:
    requirements: "{{ __postgres_patroni_directory }}/requirements.txt"
    virtualenv: "{{ __postgres_patroni_directory }}"
    virtualenv_command: /usr/bin/python3 -m venv
    virtualenv_site_packages: true
    extra_args: --no-deps --require-hashes
  environment: "{{ postgres_pip_environment }}"
  notify: Restart PostgreSQL's members

- name: Put its patronictl ahead of Debian's in root's PATH
  ansible.builtin.file:
    path: /usr/local/bin/patronictl
    src: "{{ __postgres_patroni_directory }}/bin/patronictl"
    state: link
    force: true # in a dry run, the file may not exist yet
