---
- name: A plain load balancer for the tests
  hosts: builder1
  tasks:
    - name: Install HAProxy and curl
      bulkhead_packages:
        name: [haproxy, curl]

    - name: Configure HAProxy
      ansible.builtin.copy:
        src: haproxy.cfg
        dest: /etc/haproxy/haproxy.cfg
        mode: "0644"

- name: A directory for uploads, as another system would mount it
  hosts: app1
  tasks:
    - name: Create the directory
      ansible.builtin.file:
        path: /mnt/uploads
        state: directory
        owner: "640"
        group: "640"
        mode: "0750"
