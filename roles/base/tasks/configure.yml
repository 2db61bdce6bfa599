---
- name: Configure /etc/hosts, sudo, sshd, journald, time, sysctl and updates
  bulkhead_files:
    files:
      - path: "{{ __base_former_keys }}"
        absent: true
      - path: /var/lib/bulkhead
        directory: true
        mode: "0755"
      - path: /var/lib/bulkhead/format
        content: "{{ __base_format }}\n"
        mode: "0644"
      # On every host, because operations compare the installed version with their own.
      - "{{ ['entry'] | node_programs }}"
      - path: [/etc/bulkhead, "{{ __base_entry_home }}", "{{ __base_entry_home }}/.ssh"]
        directory: true
        mode: "0755"
      # Both files also exist without a restricted key, so that the last one can be removed.
      - path: /etc/bulkhead/entry.json
        template: entry.json.j2
        mode: "0600"
        secret: true
      - path: "{{ __base_entry_home }}/.ssh/authorized_keys"
        template: entry_keys.j2
        mode: "0644"
      - path: "{{ __base_sudoers }}"
        template: sudoers.j2
        mode: "0440"
        validate: visudo -cf %s
      - path: "{{ __base_hosts_files }}"
        template: hosts.j2
        block: the cluster's hosts, kept by Bulkhead
        without: "{{ __base_loopback_name }}"
        mode: "0644"
      - path: /etc/ssh/sshd_config.d/10-bulkhead.conf
        template: sshd.conf.j2
        mode: "0644"
        validate: sshd -t -f %s
        notify: Reload sshd
      - path: [/etc/systemd/journald.conf.d, /etc/systemd/timesyncd.conf.d]
        directory: true
        mode: "0755"
      - path: /etc/systemd/journald.conf.d/bulkhead.conf
        template: journald.conf.j2
        mode: "0644"
        notify: Restart the journal
      # The load balancers' and application servers' request logs have their own journal, with the same limits.
      - path: /etc/systemd/journald@requests.conf
        template: journald.conf.j2
        mode: "0644"
        notify: Restart the request log
      - path: /etc/systemd/timesyncd.conf.d/bulkhead.conf
        template: timesyncd.conf.j2
        mode: "0644"
        when: "{{ not __base_has_other_time_daemon }}"
        notify: Restart time synchronisation
      - path: /etc/sysctl.d/60-bulkhead.conf
        template: sysctl.conf.j2
        mode: "0644"
        notify: Apply the kernel settings
      - path: /etc/apt/apt.conf.d/60bulkhead-periodic
        template: apt-periodic.j2
        mode: "0644"
