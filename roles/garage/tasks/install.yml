---
- name: Disable the service of HAProxy's package
  bulkhead_files:
    files:
      - path: [/etc/systemd/system-preset, "{{ __garage_home }}"]
        directory: true
        mode: "0755"
      - path: /etc/systemd/system-preset/10-bulkhead-garage.preset
        content: "disable haproxy.service\n"
        mode: "0644"

# e2fsprogs has chattr, and iproute2 has ss. rclone copies files in and out, with the types of media-types.
- name: Install Garage's tools
  bulkhead_packages:
    name: [e2fsprogs, haproxy, iproute2, media-types, rclone, zstd]
    policy_rc_d: 101

- name: Create Garage's user
  ansible.builtin.user:
    name: garage
    home: /nonexistent
    shell: /usr/sbin/nologin
    create_home: false
    system: true

- name: Look for this build of Garage
  ansible.builtin.stat:
    path: "{{ __garage_home }}/garage"
    get_checksum: false
  register: __garage_program

- name: Install Garage
  when: not __garage_program.stat.exists and not ansible_check_mode
  block:
    - name: Download the package
      ansible.builtin.get_url:
        url: "{{ garage_package_url }}"
        checksum: sha256:{{ garage_package_sha256 }}
        dest: "{{ __garage_home }}/package.conda"
        mode: "0644"
        timeout: 60

    - name: Unpack the program
      ansible.builtin.shell:
        cmd: |
          set -e
          python3 -m zipfile --extract package.conda package
          tar --extract --no-same-owner --file package/pkg-*.tar.zst --directory package bin/garage
          if ! package/bin/garage --version; then
              echo "This build does not run on $(uname -m). Set garage_package_url, or use a bucket." >&2
              exit 1
          fi
          chmod 0755 package/bin/garage
          sync package/bin/garage
          mv package/bin/garage .
          rm -r package package.conda
        chdir: "{{ __garage_home }}"
        creates: "{{ __garage_home }}/garage"
