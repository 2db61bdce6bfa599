---
# Stands in for role base: the brokers find each other by these names.
- name: Prepare every host
  hosts: all
  tasks:
    - name: Write the names
      ansible.builtin.blockinfile:
        path: /etc/hosts
        block: |
          {% for host in groups['all'] %}
          {{ hostvars[host].ansible_host }} {{ host }}
          {% endfor %}
        mode: "0644"

- name: Prepare the brokers
  hosts: brokers
  tasks:
    # curl is for the tests; nftables partitions a broker from the others.
    - name: Install what the tests use
      bulkhead_packages:
        name: [curl, nftables]

- name: Prepare a client
  hosts: workers
  tasks:
    # python3-amqp is the library that Celery publishes with. The others repack a release of RabbitMQ.
    - name: Install an AMQP client
      bulkhead_packages:
        name: [python3-amqp, xz-utils, zstd]

    - name: Install the program that numbers messages
      ansible.builtin.copy:
        src: files/number-messages
        dest: /usr/local/bin/number-messages
        owner: root
        group: root
        mode: "0755"
