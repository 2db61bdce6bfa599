---
# The bucket and key of an additional application, in the cluster that main.yml has set up.
- name: Write the bucket's program and settings
  bulkhead_files:
    files:
      - "{{ ['garage-member'] | node_programs(garage_suffix) }}"
      - path: /etc/garage/member{{ garage_suffix }}.json
        content: "{{ __garage_member | to_nice_json }}\n"
        mode: "0600"
        secret: true

- name: Create the bucket and its key
  ansible.builtin.command:
    argv: ["{{ __garage_member_program }}", create-bucket]
  when: inventory_hostname == ansible_play_hosts[0] and not ansible_check_mode
  register: __garage_bucket
  changed_when: __garage_bucket.stdout | length > 0
  tags: covered

- name: Wait until this member accepts the key
  ansible.builtin.command:
    argv: ["{{ __garage_member_program }}", wait]
  when: not ansible_check_mode
  changed_when: false # it only polls; the task above reports the change
  tags: covered

- name: Let later converges check the bucket
  bulkhead_check:
    succeeds: "{{ __garage_member_program }} verify"
