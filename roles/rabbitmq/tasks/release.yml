---
# The release's directory is renamed into place last, so an interrupted run starts over.
- name: Check whether the release is installed
  ansible.builtin.stat:
    path: "{{ __rabbitmq_release }}"
  register: __rabbitmq_unpacked

- name: Report the release that a real run would install
  ansible.builtin.debug:
    msg: RabbitMQ {{ __rabbitmq_version }} from {{ __rabbitmq_archive.url | regex_replace('//[^/]*@', '//') }}
  changed_when: true
  when: ansible_check_mode and not __rabbitmq_unpacked.stat.exists

- name: Install the release
  when: not ansible_check_mode and not __rabbitmq_unpacked.stat.exists
  any_errors_fatal: true # no broker is upgraded unless all can be
  block:
    - name: Create a directory for the release
      ansible.builtin.file:
        path: "{{ __rabbitmq_release }}.new"
        state: directory
        owner: root
        group: root
        mode: "0755"

    - name: Download the release
      ansible.builtin.get_url:
        url: "{{ __rabbitmq_archive.url }}"
        checksum: sha256:{{ __rabbitmq_archive.sha256 }}
        dest: "{{ __rabbitmq_release }}.new/archive"
        mode: "0600"
        timeout: 60

    # Python needs no xz-utils, and refuses paths outside the directory.
    - name: Unpack the release
      ansible.builtin.command:
        argv: [python3, -I, -m, tarfile, --filter, data, --extract, archive]
        chdir: "{{ __rabbitmq_release }}.new"
      changed_when: true
      when: not __rabbitmq_is_conda

    - name: Unpack conda-forge's package
      ansible.builtin.shell:
        cmd: |
          set -e
          rm -rf lib rabbitmq_server-*
          python3 -I -m zipfile --extract archive .
          tar --extract --no-same-owner --file pkg-*.tar.zst lib/rabbitmq
          chmod -R u=rwX,go=rX lib
          mv lib/rabbitmq rabbitmq_server-{{ __rabbitmq_version | quote }}
        chdir: "{{ __rabbitmq_release }}.new"
      changed_when: true
      when: __rabbitmq_is_conda

    # Fails if the archive has another version.
    - name: Point the release at /etc/rabbitmq and /var/lib/rabbitmq
      ansible.builtin.lineinfile:
        path: "{{ __rabbitmq_release }}.new/rabbitmq_server-{{ __rabbitmq_version }}/sbin/rabbitmq-defaults"
        regexp: ^SYS_PREFIX=
        line: SYS_PREFIX=

    - name: Move the release into place
      ansible.builtin.command:
        argv:
          - mv
          - "{{ __rabbitmq_release }}.new/rabbitmq_server-{{ __rabbitmq_version }}"
          - "{{ __rabbitmq_release }}"
      changed_when: true

    - name: Remove the archive
      ansible.builtin.file:
        path: "{{ __rabbitmq_release }}.new"
        state: absent
