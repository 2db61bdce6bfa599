---
- name: Emulate a VPC
  hosts: vpc_nodes
  gather_facts: false
  vars:
    scenario_settings:
      address: "{{ ansible_host }}"
      network: "{{ lab_network }}"
      hosts:
        lb1: {address: 198.18.33.11, private: [198.18.33.61]}
        lb2: {address: 198.18.33.12, private: [198.18.33.62]}
      elastic: [198.18.33.101]
  tasks:
    - name: Install moto, its server's packages and nftables
      bulkhead_packages:
        name: [python3-moto, python3-flask, python3-flask-cors, nftables]

    - name: Write the network's program
      ansible.builtin.copy:
        src: "{{ playbook_dir }}/../../lab/{{ item }}"
        dest: /usr/local/lib/{{ item }}
        mode: "0644"
      loop: [aws.py, vpc.py]

    - name: Write its settings and its unit
      ansible.builtin.copy:
        dest: "{{ item.path }}"
        content: "{{ item.content }}"
        mode: "0644"
      loop:
        - {path: /etc/vpc.json, content: "{{ scenario_settings | to_json }}"}
        - path: /etc/systemd/system/vpc.service
          content: |
            [Service]
            RuntimeDirectory=vpc
            ExecStart=/usr/bin/python3 /usr/local/lib/vpc.py /etc/vpc.json
            [Install]
            WantedBy=multi-user.target

    - name: Start it
      ansible.builtin.systemd_service:
        name: vpc.service
        state: started
        enabled: true
        daemon_reload: true

    - name: Wait for the ids
      ansible.builtin.wait_for:
        path: /run/vpc/state.json
        timeout: 60

    - name: Read them
      ansible.builtin.slurp:
        src: /run/vpc/state.json
      register: scenario_state

- name: Describe it in the inventory
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ids: "{{ hostvars['vpc'].scenario_state.content | b64decode | from_json }}"
  tasks:
    # As `bulkhead cloud.apply` writes them: literal values.
    - name: Write the ids
      ansible.builtin.copy:
        dest: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/inventory/group_vars/all/cloud.yml"
        content: |
          ---
          cloud: {provider: aws, region: eu-central-1, addresses: elastic}
          scenario_interfaces: {{ ids.interfaces | to_json }}
          virtual_addresses:
            - name: public
              address: 198.18.33.101
              kind: public
              owner: lb1
              elastic_ip: {{ ids.elastic['198.18.33.101'] }}
            - name: internal
              address: 198.18.33.103
              kind: internal
              owner: lb1
              route_tables: [{{ ids.route_table }}]
        mode: "0600"

- name: Load balancers
  hosts: load_balancers
  gather_facts: false
  tasks:
    - name: Install what stands for HAProxy
      ansible.builtin.copy:
        src: "{{ playbook_dir }}/../keepalived/files/stand-in"
        dest: /usr/local/bin/stand-in
        mode: "0755"

    # The client's packets come through the host `vpc`, so replies must go through it too.
    - name: Run it under HAProxy's name, and send answers through the network
      ansible.builtin.copy:
        dest: /etc/systemd/system/{{ item.name }}
        content: "{{ item.content }}"
        mode: "0644"
      loop:
        - name: haproxy.service
          content: |
            [Service]
            Type=notify
            NotifyAccess=all
            ExecStart=/usr/local/bin/stand-in {{ inventory_hostname }}
            [Install]
            WantedBy=multi-user.target
        - name: through-vpc.service
          content: |
            [Unit]
            After=network-online.target
            [Service]
            Type=oneshot
            RemainAfterExit=yes
            ExecStart=/usr/sbin/ip route replace 198.18.33.1/32 via 198.18.33.5
            [Install]
            WantedBy=multi-user.target

    - name: Start both
      ansible.builtin.systemd_service:
        name: "{{ item }}"
        state: started
        enabled: true
        daemon_reload: true
      loop: [haproxy.service, through-vpc.service]
