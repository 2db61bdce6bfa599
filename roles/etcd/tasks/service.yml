---
# In a new cluster, members respond only once a quorum is running. So all start at the same time, without waiting here.
- name: Start etcd
  bulkhead_service:
    name: etcd.service
    enabled: true
    state: started
    daemon_reload: "{{ __etcd_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
    no_block: true
  when: not __etcd_bare and not __etcd_joins
  register: __etcd_start

- name: Check whether the trusted CAs changed since etcd started
  ansible.builtin.shell:
    cmd: >-
      started=$(systemctl show --value --property=ExecMainStartTimestamp --timestamp=unix etcd.service);
      find {{ pki_directory | quote }}/ca.crt -newermt "${started:-tomorrow}"
  check_mode: false # read-only
  when: not __etcd_bare and not __etcd_joins and __etcd_start is not changed
  register: __etcd_authorities
  changed_when: __etcd_authorities.stdout | length > 0
  notify: Restart etcd

- name: Join the cluster, one host at a time
  ansible.builtin.include_tasks: join.yml
  loop: "{{ etcd_members | map(attribute='name') }}"
  loop_control:
    loop_var: __etcd_joining
  when: inventory_hostname == __etcd_joining and not __etcd_bare and __etcd_joins

- name: Check the member that was started
  when: not __etcd_bare and __etcd_start is changed
  block:
    # Without a quorum, etcd accepts connections and does not respond.
    - name: Wait until the member is healthy
      bulkhead_wait:
        uri:
          url: "{{ __etcd_client_url }}/health"
          ca_path: "{{ pki_directory }}/ca.crt"
          return_content: true
        until: result.content is search('"health":"true"') # JSON with another content type
        seconds: "{{ etcd_wait_seconds }}"
  rescue:
    - name: Find out why the member is not healthy
      ansible.builtin.include_tasks: unhealthy.yml

- name: Record that the cluster exists
  bulkhead_files:
    files:
      - path: "{{ __etcd_formed_file }}"
        content: "The cluster exists. A member without data joins it and does not create another one.\n"
        owner: etcd
        group: etcd
        mode: "0600"
  when: not __etcd_bare
