---
- name: Prepare
  hosts: all
  gather_facts: false
  tasks:
    - name: Add an IPv6 address, a second port of sshd, and the stand-ins for the services
      bulkhead_files:
        files:
          - path: /etc/systemd/network/10-netplan-eth0.network.d
            directory: true
            mode: "0755"
          - path: /etc/systemd/network/10-netplan-eth0.network.d/scenario.conf
            content: |
              [Address]
              Address={{ node_address_ipv6 }}/64
              DuplicateAddressDetection=none
            mode: "0644"
          - path: /etc/ssh/sshd_config.d/scenario.conf
            content: |
              Port 22
              Port 2200
            mode: "0644"
          - path: /usr/local/bin/stand-in
            source: "{{ playbook_dir }}/../keepalived/files/stand-in"
            mode: "0755"
          - path: /etc/systemd/system/haproxy.service
            content: |
              [Service]
              ExecStart=/usr/local/bin/stand-in {{ inventory_hostname }}
              [Install]
              WantedBy=multi-user.target
            mode: "0644"
          - path: /etc/systemd/system/echo.socket
            content: |
              [Socket]
              {% for port in [443, 2049, 2222, 2379, 5432, 7788, 8001, 8002, 8003, 8080, 8090, 9100, 9998, 9999] %}
              ListenStream={{ port }}
              {% endfor %}
              Accept=yes
              [Install]
              WantedBy=sockets.target
            mode: "0644"
          - path: /etc/systemd/system/echo@.service
            content: |
              [Service]
              ExecStart=-/usr/bin/cat
              StandardInput=socket
            mode: "0644"

    - name: Start them
      ansible.builtin.shell:
        cmd: |
          set -e
          systemctl enable --now echo.socket haproxy.service
          systemctl restart ssh.service systemd-networkd.service systemd-networkd-wait-online.service
      changed_when: true
