---
# None of this touches a running preview. Each gets the new files with its next `preview.up`.
- name: Write the programs, settings and limits of previews
  bulkhead_files:
    files:
      - path:
          - "{{ __previews_directory }}"
          - "{{ __previews_units }}/previews-.slice.d"
          - "{{ __previews_units }}/bulkhead-preview-.service.d"
          - "{{ __previews_units }}/bulkhead-preview-slot-.service.d"
          - "{{ __previews_units }}/bulkhead-preview-slot-step-.service.d"
        directory: true
        mode: "0755"
      - "{{ ['preview', 'build-preview'] | node_programs }}"
      - path: /etc/bulkhead/previews.json
        content: "{{ __previews_program_settings | to_nice_json(sort_keys=true) }}\n"
        mode: "0600"
        secret: true
      - path: "{{ __previews_directory }}/gunicorn.py"
        template: gunicorn.py.j2
        mode: "0644"
      - path: "{{ __previews_directory }}/network.nft"
        template: network.nft.j2
        mode: "0644"
        validate: /usr/sbin/nft --check --file %s
        notify: Load the network rules of previews
      - path: "{{ __previews_units }}/nftables.service.d/bulkhead-previews.conf"
        template: nftables.conf.j2
        mode: "0644"
        notify: Reload the units of previews

      - path: "{{ __previews_units }}/previews.slice"
        content: |
          [Slice]
          # With room for the programs that copy production's data.
          MemoryMax={{ (previews_settings.slots + 1) * previews_settings.memory_megabytes }}M
          MemorySwapMax=0
          # Production's services have a weight of 100.
          CPUWeight=10
          IOWeight=10
        mode: "0644"
        notify: Reload the units of previews
      - path: "{{ __previews_units }}/previews-.slice.d/limits.conf"
        content: |
          [Slice]
          MemoryMax={{ previews_settings.memory_megabytes }}M
          TasksMax=256
        mode: "0644"
        notify: Reload the units of previews
      # systemd applies these three by the start of a unit's name, in this order.
      - path: "{{ __previews_units }}/bulkhead-preview-.service.d/sandbox.conf"
        template: "{{ role_path }}/../release/templates/sandbox.conf.j2"
        vars: {release_application: previews, release_directory: /nonexistent, release_writable_paths: []}
        mode: "0644"
        notify: Reload the units of previews
      - path: "{{ __previews_units }}/bulkhead-preview-slot-.service.d/slot.conf"
        template: slot.conf.j2
        mode: "0644"
        notify: Reload the units of previews
      - path: "{{ __previews_units }}/bulkhead-preview-slot-step-.service.d/step.conf"
        content: |
          # A step starts as root, and runs the application's commands as the slot's user.
          [Service]
          CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_KILL CAP_SETGID CAP_SETUID
          SystemCallFilter=@chown @setuid
        mode: "0644"
        notify: Reload the units of previews

      - path: "{{ __previews_directory }}/login"
        content: "preview:{PLAIN}{{ previews_password }}\n"
        group: bulkhead-preview-front
        mode: "0640"
        secret: true
      - path: "{{ __previews_directory }}/front.conf"
        template: front.conf.j2
        mode: "0644"
        notify: Restart the front end of previews
      - path: "{{ __previews_units }}/bulkhead-preview-front.service"
        template: bulkhead-preview-front.service.j2
        mode: "0644"
        notify: Restart the front end of previews
      - path: "{{ __previews_units }}/bulkhead-previews.service"
        template: bulkhead-previews.service.j2
        mode: "0644"
      - path: "{{ __previews_units }}/bulkhead-previews.timer"
        template: bulkhead-previews.timer.j2
        mode: "0644"
  register: __previews_files

- name: Write the nginx configuration of each slot
  bulkhead_files:
    files:
      - path: "{{ __previews_directory }}/slot-{{ slot.number }}.conf"
        template: slot-nginx.conf.j2
        mode: "0644"
  loop: "{{ previews_settings.users | default([]) }}"
  loop_control:
    loop_var: slot
    label: "{{ slot.number }}"

- name: Start the front end of previews, and the timer that expires them
  bulkhead_service:
    name: "{{ item }}"
    state: started
    enabled: true
  loop: [bulkhead-preview-front.service, bulkhead-previews.timer]
  when: not __previews_bare
