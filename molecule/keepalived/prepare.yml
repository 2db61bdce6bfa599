---
# The role is tested alone, with a small stand-in for HAProxy. The hosts get IPv6 addresses and an interface in a second
# network.
- name: Prepare
  hosts: load_balancers
  gather_facts: false
  tasks:
    - name: Install what stands for HAProxy
      ansible.builtin.copy:
        src: files/stand-in
        dest: /usr/local/bin/stand-in
        mode: "0755"

    - name: Run it under HAProxy's name
      ansible.builtin.copy:
        dest: /etc/systemd/system/haproxy.service
        content: |
          [Service]
          Type=notify
          NotifyAccess=all
          ExecStart=/usr/local/bin/stand-in {{ inventory_hostname }}
          [Install]
          WantedBy=multi-user.target
        mode: "0644"

    - name: Make a directory for what eth0 has beside the image's configuration
      ansible.builtin.file:
        path: /etc/systemd/network/10-netplan-eth0.network.d
        state: directory
        mode: "0755"

    - name: Give the node an address of IPv6 and a second interface
      ansible.builtin.copy:
        dest: /etc/systemd/network/{{ item.name }}
        content: "{{ item.content }}"
        mode: "0644"
      loop:
        - name: 10-netplan-eth0.network.d/scenario.conf
          content: |
            [Network]
            MACVLAN=eth1
            [Address]
            Address={{ node_address_ipv6 }}/64
            DuplicateAddressDetection=none
        - name: eth1.netdev
          content: |
            [NetDev]
            Name=eth1
            Kind=macvlan
            [MACVLAN]
            Mode=bridge
        - name: eth1.network
          content: |
            [Match]
            Name=eth1
            [Network]
            Address={{ second_address }}/24

    - name: Start what stands for HAProxy
      ansible.builtin.systemd_service:
        name: haproxy.service
        state: started
        enabled: true
        daemon_reload: true

    - name: Have networkd read its configuration
      ansible.builtin.command:
        cmd: systemctl restart systemd-networkd.service systemd-networkd-wait-online.service
      changed_when: true
