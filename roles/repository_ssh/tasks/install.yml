---
# policy_rc_d keeps new packages from starting their own sshd or hgweb.
- name: Install sshd, git and Mercurial
  bulkhead_packages:
    name: [openssh-server, git, mercurial, python3]
    policy_rc_d: 101
  register: __repository_ssh_install

- name: Create the group of SSH clients
  ansible.builtin.group:
    name: "{{ __repository_ssh_group }}"
    system: true

# The password `*` matches nothing, but unlike `!` it does not lock the account, which sshd would reject.
- name: Create the accounts of SSH clients and of the key lookup
  ansible.builtin.user:
    name: "{{ item.name }}"
    group: "{{ item.group }}"
    shell: "{{ item.shell }}"
    password: "*"
    update_password: on_create
    home: "{{ __repository_ssh_home }}"
    create_home: false
    system: true
  loop: >-
    {{ repository_ssh_logins | map('repository_ssh_login', __repository_ssh_group)
       + [{'name': __repository_ssh_keys_user, 'group': 'nogroup', 'shell': '/usr/sbin/nologin'}] }}
  loop_control:
    label: "{{ item.name }}"
