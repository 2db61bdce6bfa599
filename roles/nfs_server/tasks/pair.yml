---
- name: Write DRBD's settings, the program and its units
  bulkhead_files:
    files:
      - "{{ {'filer-pair': 'Restart filer-watch'} | node_programs }}"
      - path: [/etc/bulkhead, /etc/systemd/system/nfsdcld.service.d]
        directory: true
        mode: "0755"
      # An empty file masks the package's service, which would stop DRBD below a mounted volume.
      - path: /etc/systemd/system/drbd.service
        content: ""
        mode: "0644"
      - path: /etc/systemd/system/nfsdcld.service.d/bulkhead.conf
        template: nfs-server.conf.j2
        mode: "0644"
      - path: /etc/systemd/system/filer-drbd.service
        template: filer-drbd.service.j2
        mode: "0644"
      - path: /etc/systemd/system/filer-watch.service
        template: filer-watch.service.j2
        mode: "0644"
        notify: Restart filer-watch
      - path: /etc/bulkhead/filer-pair.json
        content: "{{ __nfs_server_pair_settings | to_nice_json }}\n"
        mode: "0600"
        secret: true
        notify: Restart filer-watch
      - path: /etc/drbd.conf
        template: drbd.conf.j2
        mode: "0600"
        secret: true
        validate: /bin/sh -c 'drbdadm --config-file "$0" dump >/dev/null' %s
        notify: Adjust DRBD
  register: __nfs_server_pair_files

- name: Start the services, except in a dry run that has not written their units
  when: not (ansible_check_mode and '/etc/systemd/system/filer-watch.service' in __nfs_server_pair_files.changed_paths)
  block:
    # Not a handler: DRBD cannot start without it. `changed` means that the device is empty.
    - name: Write DRBD's metadata to an empty device
      ansible.builtin.command:
        argv: [drbdadm, create-md, "{{ nfs_server_volumes[0].id }}"]
      when: __nfs_server_devices is changed # noqa: no-handler
      changed_when: true

    - name: Start DRBD
      bulkhead_service:
        name: filer-drbd.service
        enabled: true
        state: started
        daemon_reload: >-
          {{ (__nfs_server_files.changed_paths + __nfs_server_pair_files.changed_paths)
             | select('match', '/etc/systemd/') | length > 0 }}
      register: __nfs_server_drbd_start

    - name: Start filer-watch, which manages the host's role
      bulkhead_service:
        name: filer-watch.service
        enabled: true
        state: started
      register: __nfs_server_watch_start

    - name: Check whether this host runs the NFS server
      ansible.builtin.command:
        argv: ["{{ __nfs_server_program }}", status]
      register: __nfs_server_state
      changed_when: false # `status` only reads the kernel's state
      check_mode: false

- name: Apply changes before clients mount the volume
  ansible.builtin.meta: flush_handlers

- name: Bring the volume into service
  when: not ansible_check_mode
  block:
    - name: Wait for the pair's primary
      bulkhead_wait:
        command:
          argv: ["{{ __nfs_server_program }}", status]
        until: "'\"Primary\"' in result.stdout"
        seconds: 60
      register: __nfs_server_role

    - name: Create the file system on the primary
      nfs_volume:
        id: "{{ nfs_server_volumes[0].id }}"
        device: /dev/drbd0
        uuid: "{{ nfs_server_volumes[0].uuid }}"
        owner: 0
      when: (__nfs_server_role.stdout | from_json).role == 'Primary'

    - name: Wait until the primary serves
      bulkhead_wait:
        command:
          argv: ["{{ __nfs_server_program }}", status]
        until: (result.stdout | from_json).is_serving
        seconds: 60
      when: (__nfs_server_role.stdout | from_json).role == 'Primary'
  rescue:
    - name: Say what to do
      ansible.builtin.fail:
        msg: >-
          {{ inventory_hostname }}: the pair does not serve {{ nfs_server_volumes[0].id }}.
          {{ ansible_failed_result.msg | default('') }} See `bulkhead logs {{ inventory_hostname }} --unit filer-watch`.
          If {{ nfs_server_pair.peer }} has failed, run `bulkhead filers.failover {{ inventory_hostname }}`.
