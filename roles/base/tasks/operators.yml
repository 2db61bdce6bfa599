---
- name: Check that this connection keeps its access
  operator_access:
    operators: "{{ __base_admins }}"
    former_operators: "{{ __base_without_account }}"
    sudoers: "{{ __base_sudoers }}"
  when: base_operators | length > 0 or base_former_operators | length > 0 or 'operators' in __base_host.stdout_lines
  tags: [covered]  # by the checks of the accounts, keys and files: if those are unchanged, no access is lost

- name: Create operator accounts and lock former operators
  ansible.builtin.user:
    name: "{{ item.0 }}"
    shell: "{{ '/bin/bash' if item.1 else '/usr/sbin/nologin' }}"
    password: "{{ '*' if item.1 else omit }}"   # matches no password, so only keys work
    update_password: "{{ 'on_create' if item.1 else omit }}"
    password_lock: "{{ omit if item.1 else true }}"
    expires: "{{ -1 if item.1 else 0 }}"   # unlocks a former operator who returns
    groups: "{{ 'systemd-journal' if item.1 else omit }}"
    append: "{{ true if item.1 else omit }}"
    create_home: "{{ item.1 }}"
  loop: "{{ __base_admins | map(attribute='name') | product([true]) + base_former_operators | product([false]) }}"
  loop_control:
    label: "{{ item.0 }}"

- name: Install the operators' keys and remove all others
  ansible.posix.authorized_key:
    user: "{{ item.name }}"
    key: "{{ item['keys'] | join('\n') }}"
    path: /home/{{ item.name }}/.ssh/authorized_keys   # explicit, because in a dry run the account may not exist yet
    exclusive: true
  loop: "{{ __base_admins }}"
  loop_control:
    label: "{{ item.name }}"

- name: Create the account of the restricted keys
  ansible.builtin.user:
    name: "{{ __base_entry_account }}"
    system: true
    home: "{{ __base_entry_home }}"
    create_home: false   # root owns it
    shell: /bin/sh   # sshd runs a forced command with it
    password: "*"
    update_password: on_create
  when: __base_restricted_keys | length > 0
