---
- name: Write the program, its settings and its units
  bulkhead_files:
    files:
      - path: ["{{ __acme_directory }}", /var/lib/bulkhead]
        directory: true
        mode: "0755"
      - path: "{{ __acme_directory }}/certificates"
        directory: true
        mode: "0700"
      - "{{ ['acme'] | node_programs }}"
      - path: "{{ __acme_directory }}/settings.json"
        content: "{{ __acme_settings | to_nice_json }}\n"
        secret: true
        mode: "0600"
      # For HAProxy. Listed normally, the host's certificate would match the public names before those of the CA.
      - path: "{{ __acme_directory }}/default.list"
        content: "{{ acme_fallback_certificate }} *\n"
        mode: "0644"
      - path: "{{ __acme_directory }}/ca.crt"
        content: "{{ acme_ca_certificate }}"
        mode: "0644"
        when: "{{ acme_ca_certificate != '' }}"
      - path: "{{ __acme_dns_script }}"
        content: "{{ acme_dns_script }}"
        mode: "0755"
        when: "{{ acme_dns_script != '' }}"
      - path: >-
          {{ ([] if acme_ca_certificate else [__acme_directory ~ '/ca.crt'])
             + ([] if acme_dns_script else [__acme_dns_script]) }}
        absent: true
      - path: "{{ __acme_service }}"
        template: bulkhead-acme.service.j2
        mode: "0644"
      - path: "{{ __acme_timer }}"
        template: bulkhead-acme.timer.j2
        mode: "0644"
  register: __acme_files

# It gets traffic as soon as HAProxy starts, which is before it can obtain any.
- name: Borrow certificates for a new load balancer
  ansible.builtin.include_tasks: borrow.yml
  when: __acme_directory ~ '/certificates' in __acme_files.changed_paths and not ansible_check_mode
