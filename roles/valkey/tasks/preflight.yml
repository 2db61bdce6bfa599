---
- name: Check the members and the memory
  ansible.builtin.assert:
    that:
      - valkey_members | selectattr('name', 'equalto', inventory_hostname) | map(attribute='address') | list
        == [node_address]
      - valkey_data_megabytes >= 32 and valkey_data_megabytes <= 0.8 * __valkey_host_memory
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}:
      {{ 'valkey_data_megabytes must be from 32 to 80% of the host\'s ' ~ __valkey_host_memory ~ ' MB, not '
         ~ valkey_data_megabytes ~ '. Change it, or add memory to the host.'
         if valkey_data_megabytes < 32 or valkey_data_megabytes > 0.8 * __valkey_host_memory
         else 'valkey_members has the addresses ' ~ valkey_members | map(attribute='address') | join(', ')
         ~ ', and node_address of this host is ' ~ node_address
         ~ '. Each host must be in the list with its own address. Check node_address in the inventory.' }}
  vars:
    __valkey_host_memory: "{{ [valkey_memory_megabytes, node_memory_megabytes | default(0)] | max }}"
