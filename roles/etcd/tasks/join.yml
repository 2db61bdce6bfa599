---
# This host has no data, but the cluster exists. A member that lost its data has forgotten its votes, so it must not
# return under its old identity. It is removed and added as a new member.
#
# Without no_log, because the module hides the password and its errors must be readable.
- name: Add the new member to the cluster
  etcd_member:
    endpoints: "{{ __etcd_other_endpoints }}"
    ca_path: "{{ pki_directory }}/ca.crt"
    root_password: "{{ etcd_root_password }}"
    previous_root_passwords: "{{ etcd_previous_root_passwords }}"
    name: "{{ inventory_hostname }}"
    peer_url: https://{{ node_address }}:2380
  register: __etcd_member
  # etcd accepts a member only when all others have been connected for five seconds.
  until: __etcd_member is success or __etcd_member.msg is not search('unhealthy cluster|not enough started members')
  retries: 15
  delay: 1

- name: Write the settings for joining the cluster
  ansible.builtin.template:
    src: founding.env.j2
    dest: /etc/default/etcd-founding
    owner: root
    group: root
    mode: "0644"
  vars:
    __etcd_initial_state: existing
    __etcd_initial_members: "{{ __etcd_member.members | default(etcd_members) }}"

- name: Start the new member
  block:
    - name: Start the new member and wait until it has joined
      ansible.builtin.systemd_service:
        name: etcd.service
        enabled: true
        state: restarted
        daemon_reload: true
  rescue:
    - name: Find out why the member has not joined
      ansible.builtin.include_tasks: unhealthy.yml
