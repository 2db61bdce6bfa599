---
- name: Write the limits and the network rules of builds
  bulkhead_files:
    files:
      - path: [/etc/bulkhead, "/etc/systemd/system/bulkhead-build{{ builder_suffix }}-.service.d"]
        directory: true
        mode: "0755"
      - path: /etc/bulkhead/build{{ builder_suffix }}.nft
        template: build.nft.j2
        mode: "0644"
        validate: /usr/sbin/nft --check --file %s
      # systemd applies this to every unit whose name starts with bulkhead-build-.
      - path: /etc/systemd/system/bulkhead-build{{ builder_suffix }}-.service.d/limits.conf
        template: limits.conf.j2
        mode: "0644"
        notify: Reload the builds' units
