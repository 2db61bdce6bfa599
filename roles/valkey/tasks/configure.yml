---
- name: Configure the users
  ansible.builtin.import_tasks: users.yml

- name: Write programs, units and settings
  bulkhead_files:
    files:
      - path: /var/lib/valkey/data{{ valkey_suffix }}
        directory: true
        owner: valkey
        group: valkey
        mode: "0750"
        when: "{{ valkey_suffix | length > 0 }}"
      - path: /etc/systemd/system/valkey-server{{ valkey_suffix | replace('-', '@') }}.service.d
        directory: true
        mode: "0755"
      - path: /etc/systemd/system/valkey-server{{ valkey_suffix | replace('-', '@') }}.service.d/bulkhead.conf
        template: valkey-server.service.j2
        mode: "0644"
        notify: Restart Valkey's members
      - "{{ {'valkey-member': 'Restart valkey-watch'} | node_programs(valkey_suffix) }}"
      - path: /etc/systemd/system/valkey-watch{{ valkey_suffix }}.service
        template: valkey-watch.service.j2
        mode: "0644"
        notify: Restart valkey-watch
      - path: /etc/valkey/member{{ valkey_suffix }}.json
        content: "{{ __valkey_member | to_nice_json }}\n"
        group: valkey
        mode: "0640"
        secret: true
        notify: Restart valkey-watch
      - path: /etc/valkey/valkey{{ valkey_suffix }}.conf
        template: valkey.conf.j2
        group: valkey
        mode: "0640"
        secret: true
        # Valkey reads the whole file, then refuses the last option.
        validate: >-
          /bin/sh -c 'answer=$(/usr/bin/valkey-server "$0" --the-end yes 2>&1);
          case $answer in *the-end*) ;; *) echo "$answer"; exit 1 ;; esac' %s
        notify: Restart Valkey's members
  register: __valkey_files
