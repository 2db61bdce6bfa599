---
# Creates the hosts of an inventory: the lab's, or a Molecule scenario's. Running hosts are skipped; stopped or frozen
# ones are resumed. lab_name and lab_network come from the inventory, BULKHEAD_STATE (a directory) from
# scripts/with-environment.
- name: Prepare the keys, the secrets and the network
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    lab_hosts: "{{ groups['all'] | difference(['localhost']) | sort }}"
    lab_state: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}"
    lab_kernel_hosts: >-
      {{ lab_hosts | map('extract', hostvars) | selectattr('lab_kernel', 'defined')
         | selectattr('lab_kernel', 'equalto', 'own') | map(attribute='inventory_hostname') }}
    lab_realtime_budgets: >-
      {{ lab_hosts | map('extract', hostvars) | selectattr('lab_realtime', 'defined') | map(attribute='lab_realtime') }}
    # Without the image of light servers, which scripts/lab builds.
    lab_images: >-
      {{ lab_hosts | map('extract', hostvars) | selectattr('lab_image', 'defined') | map(attribute='lab_image')
         | unique | difference(['light']) }}
    # Evaluated on each use.
    lab_network_found: >-
      {{ lookup('ansible.builtin.pipe', 'podman network ls --format json') | from_json
         | selectattr('name', 'match', lab_name ~ '([.][0-9]+)?$') }}
    lab_volumes_found: >-
      {{ lookup('ansible.builtin.pipe', 'podman volume ls --format json --filter label=bulkhead.state=' ~ lab_state)
         | from_json }}
    lab_nodes_found: >-
      {{ lookup('ansible.builtin.pipe', 'podman ps --all --format json --filter name=^' ~ lab_name ~ '-') | from_json }}
  tasks:
    # Without a state directory, any hosts of this name belong to an earlier checkout.
    - name: Handle leftovers of another checkout
      ansible.builtin.include_tasks: leftovers.yml
      vars:
        lab_owner: "{{ item.get('bulkhead.state', '') }}"
      loop: >-
        {{ (lab_network_found | map(attribute='labels', default={}) | list
            + lab_nodes_found | map(attribute='Labels') | list) | unique }}
      when: lab_owner != lab_state or (lab_state ~ '/nodes') is not exists

    - name: Create the state directories
      ansible.builtin.file:
        path: "{{ lab_state }}/{{ item }}"
        state: directory
        mode: "0700"
      loop: [nodes, inventory/group_vars/all, inventory/group_vars/load_balancers, inventory/host_vars, log]

    - name: Generate the lab's SSH key
      ansible.builtin.command:
        cmd: ssh-keygen -q -t ed25519 -N '' -C {{ lab_name }} -f {{ lab_state }}/ssh_key
        creates: "{{ lab_state }}/ssh_key"

    # Generated here rather than on the host, so that known_hosts is complete before the first connection.
    - name: Generate the SSH host keys
      ansible.builtin.command:
        cmd: ssh-keygen -q -t ed25519 -N '' -C {{ item }} -f {{ lab_state }}/nodes/{{ item }}
        creates: "{{ lab_state }}/nodes/{{ item }}"
      loop: "{{ lab_hosts | map('regex_replace', '^', lab_state ~ '/nodes/') | reject('exists') | map('basename') }}"

    - name: Write the SSH configuration and known hosts
      ansible.builtin.template:
        src: "{{ item.source }}"
        dest: "{{ lab_state }}/{{ item.name }}"
        mode: "0600"
      loop:
        - {source: known_hosts.j2, name: known_hosts}
        - {source: ssh_config.j2, name: ssh_config}
        - {source: connection.yml.j2, name: inventory/group_vars/all/connection.yml}

    - name: Turn off the firewall of hosts with their own kernel
      ansible.builtin.copy:
        content: |
          ---
          # Written by lab/create.yml: this host's kernel has no nftables.
          firewall_enabled: false
          release_denied_addresses: []
        dest: "{{ lab_state }}/inventory/host_vars/{{ item }}.yml"
        mode: "0600"
      loop: "{{ lab_kernel_hosts }}"

    - name: Generate missing secrets
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python }}"
          - -m
          - bulkhead.config.secrets
          - --output
          - "{{ lab_state }}/inventory/group_vars/all/secrets.yml"
        chdir: "{{ playbook_dir }}/.."
      register: lab_secrets
      changed_when: "': generated ' in lab_secrets.stdout"

    - name: List the existing hosts
      ansible.builtin.command:
        cmd: podman ps --all --format json
      register: lab_containers
      changed_when: false

    # `make image` builds only what most scenarios use.
    - name: Build the images of hosts with a different Debian release
      ansible.builtin.command:
        argv: "{{ [playbook_dir ~ '/image/build'] + lab_images }}"
      when: lab_images | length > 0
      changed_when: false  # images are not part of the environment

    # With cgroups version 1, all hosts together get the CPU time of one terminal session, whatever its nice value.
    - name: Give the hosts priority over the controller
      ansible.builtin.shell:
        cmd: |
          groups=/sys/fs/cgroup/cpu
          [ -w $groups/cpu.shares ] || exit 0
          mkdir -p $groups/libpod_parent
          echo 4096 >$groups/libpod_parent/cpu.shares
      changed_when: false # a setting of this machine until it reboots, not of the environment

    # With cgroups version 1, real-time processes need a budget, which a reboot resets.
    - name: Allow real-time processes on hosts
      ansible.builtin.shell:
        cmd: |
          groups=/sys/fs/cgroup/cpu
          [ -e $groups/cpu.rt_runtime_us ] || exit 0
          mkdir -p $groups/libpod_parent
          echo 900000 >$groups/libpod_parent/cpu.rt_runtime_us
      when: lab_realtime_budgets | length > 0
      changed_when: false
      failed_when: false # the next task shows whether nodes can have them

    - name: Test whether hosts can have real-time processes
      ansible.builtin.command:
        argv:
          - podman
          - run
          - --rm
          - --network=none
          - --cap-add=SYS_NICE
          - --cpu-rt-runtime={{ lab_realtime_budgets | first }}
          - localhost/bulkhead-node:latest
          - chrt
          - --rr
          - "50"
          - "true"
      when: lab_realtime_budgets | length > 0 and lab_nodes_found | length == 0
      register: lab_realtime_test
      changed_when: false
      failed_when: false # the next task uses the result

    - name: Use keepalived's default intervals if real-time priority is available
      ansible.builtin.copy:
        content: |
          ---
          # Written by lab/create.yml: this machine allows real-time processes on the load balancers.
          keepalived_realtime_priority: 50
          keepalived_advertisement_seconds: 0.1
        dest: "{{ lab_state }}/inventory/group_vars/load_balancers/realtime.yml"
        mode: "0600"
      when: lab_realtime_test.rc | default(1) == 0

    # Takes a second and gives a one-line error, which would otherwise be hidden in a failed container's log.
    - name: Check that this machine can run hosts with separate kernels
      ansible.builtin.command:
        cmd: >-
          podman run --rm --privileged --network=none --systemd=false --tmpfs=/memory:exec,mode=0700,size=128m
          localhost/bulkhead-kernel:latest /usr/local/lib/lab/start --check
      when: >-
        lab_kernel_hosts | map('regex_replace', '^', lab_name ~ '-')
        | difference(lab_containers.stdout | from_json | map(attribute='Names') | flatten) | length > 0
      changed_when: false

    # The bridge vanishes with its last host. Requests to the lab would then take this machine's default route.
    - name: Make the lab's addresses unreachable while no host runs
      ansible.builtin.command:
        cmd: ip route replace unreachable {{ lab_network }} metric 9999
      changed_when: false # a setting of this machine until it reboots, not of the environment

    - name: Create the network
      ansible.builtin.command:
        argv: ["{{ playbook_dir }}/make-network", "{{ lab_name }}", "{{ lab_network }}", "{{ lab_state }}"]
      when: lab_network_found | length == 0
      changed_when: true

    - name: Keep the network's name and the hosts' states for the next plays
      ansible.builtin.set_fact:
        lab_network_name: "{{ lab_network_found[0].name }}"
        lab_states: "{{ dict(lab_listed | map(attribute='Names.0') | zip(lab_listed | map(attribute='State'))) }}"
      vars:
        lab_listed: "{{ lab_containers.stdout | from_json }}"

    # Directories on this machine, owned by the application's user. Every host that runs the application mounts them.
    - name: Create the volumes that have no filer
      ansible.builtin.command:
        argv:
          - podman
          - volume
          - create
          - --label=bulkhead.state={{ lab_state }}
          - --opt=o=uid={{ application_user_id }},gid={{ application_user_id }}
          - "{{ lab_name }}-{{ item }}"
      loop: "{{ volumes | rejectattr('filer', 'defined') | rejectattr('local', 'defined') | map(attribute='id')
                | reject('in', lab_volumes_found | map(attribute='Name') | map('replace', lab_name ~ '-', '')) }}"
      changed_when: true

- name: Start the hosts
  hosts: all
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    lab_state: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}"
    lab_container: "{{ lab_name }}-{{ inventory_hostname }}"
    lab_status: "{{ hostvars['localhost'].lab_states[lab_container] | default('absent') }}"
    # lab/boot needs a cgroup namespace. It is the default with cgroups version 2; with 1, later podmans refuse it.
    lab_podman_version: "{{ lookup('ansible.builtin.pipe', 'podman --version').split() | last }}"
    # podman's arguments for a host that shares the machine's kernel, and for one that boots its own (adr/0018). In
    # a container, systemd treats the arguments of PID 1 as the kernel command line.
    lab_kinds:
      shared: >-
        {{ ['--systemd=always', '--pids-limit=32768', '--cap-add=NET_ADMIN,NET_RAW,SYS_ADMIN,SYS_NICE']
           + (['--cgroupns=private'] if lab_podman_version is version('4.4', '<') else [])
           + (['--volume=' ~ lab_container ~ '.disk:/disk'] if lab_disk_megabytes is defined else [])
           + (lab_loop_devices if lab_disk_megabytes is defined or previews is defined else [])
           + (['--env=LAB_COPY_LIBRARIES=1'] if 'load_balancers' in group_names else [])
           + (['--sysctl'] | product(lab_sysctls | default([])) | map('join', '=') | list)
           + ['localhost/bulkhead-' ~ lab_image | default('node') ~ ':latest']
           + ['sh', '-c', lookup('ansible.builtin.file', playbook_dir ~ '/boot'), 'boot']
           + (['systemd.wants='] | product(['cloud-init.target', 'systemd-networkd.service',
              'systemd-networkd-wait-online.service'] if lab_cloud_image | default(false) else []) | map('join')
              | list) }}
      own: >-
        {{ ['--systemd=false', '--privileged',
            '--tmpfs=/memory:exec,mode=0700,size=' ~ (node_memory_megabytes + 64) ~ 'm',
            'localhost/bulkhead-kernel:latest', '/usr/local/lib/lab/start', '--memory=' ~ node_memory_megabytes]
           + (['--disk'] | product(lab_disks | default([])) | map('join', '=') | list) }}
    # For the disks of previews.
    lab_loop_devices: [--device=/dev/loop-control, "--device-cgroup-rule=b 7:* rwm", --cap-add=MKNOD]
    # Only shared volumes without a filer.
    lab_volumes: >-
      {{ volumes | rejectattr('filer', 'defined') | rejectattr('local', 'defined') | map(attribute='id')
         if inventory_hostname in groups[app_servers_group] | default([]) + groups[workers_group] | default([])
         else [] }}
    # `bulkhead status` starts a program on every host at once. With equal shares, Patroni then misses its health
    # checks, and the load balancers close every database connection.
    lab_tier_cpu_shares: "{{ 4096 if 'databases' in group_names else 2048 if 'app_servers' in group_names else 1024 }}"
    # Not the inventory name: on a rented server, the provider has chosen the hostname.
    lab_provider_hostname: "debian-4gb-dc1-{{ ansible_host.split('.') | last }}"
    # Stable across restarts, as on a real host. Otherwise neighbours would use the old MAC address for a while.
    lab_mac: "{{ '02:42:%02x:%02x:%02x:%02x' | format(*(ansible_host.split('.') | map('int'))) }}"
  tasks:
    - name: Skip running hosts
      ansible.builtin.meta: end_host
      when: lab_status == 'running'

    # podman mounts the image while the host runs.
    - name: Create the small disk, empty unless it is from a snapshot
      ansible.builtin.shell:
        cmd: |
          set -e
          image={{ lab_state | quote }}/nodes/{{ inventory_hostname }}.ext4
          podman volume rm --force {{ lab_container }}.disk
          if [ -z "${BULKHEAD_SNAPSHOT:-}" ]; then
              rm -f "$image"
              mke2fs -q -t ext4 "$image" {{ lab_disk_megabytes | int }}M
          fi
          podman volume create --label=bulkhead.state={{ lab_state | quote }} \
              --opt=type=ext4 --opt=o=loop --opt=device="$image" {{ lab_container }}.disk
      when: lab_status == 'absent' and lab_disk_megabytes is defined
      changed_when: true

    - name: Create the container
      ansible.builtin.command:
        expand_argument_vars: false
        argv: >-
          {{
            ['podman', 'create', '--name=' ~ lab_container,
             '--hostname=' ~ lab_hostname | default(lab_provider_hostname),
             '--label=bulkhead.state=' ~ lab_state,
             '--network=' ~ hostvars['localhost'].lab_network_name,
             '--ip=' ~ ansible_host, '--mac-address=' ~ lab_mac, '--no-hosts',
             '--stop-timeout=10', '--cpu-shares=' ~ lab_cpu_shares | default(lab_tier_cpu_shares),
             '--volume=' ~ lab_state ~ '/nodes/' ~ inventory_hostname ~ ':/etc/ssh/ssh_host_ed25519_key:ro']
            + lab_volumes | map('regex_replace', '(.+)', '--volume=' ~ lab_name ~ '-\1:/srv/volumes/\1') | list
            + (['--cpu-rt-runtime=' ~ lab_realtime] if lab_realtime is defined
               and (lab_state ~ '/inventory/group_vars/load_balancers/realtime.yml') is exists else [])
            + lab_kinds[lab_kernel | default('shared')]
          }}
      when: lab_status == 'absent'
      changed_when: true

    - name: Restore the host's files from a snapshot
      ansible.builtin.command:
        argv: ["{{ playbook_dir }}/snapshot", fill, "{{ lab_container }}"]
      when: lab_status == 'absent' and lookup('ansible.builtin.env', 'BULKHEAD_SNAPSHOT') | length > 0
      changed_when: true

    # Done before every start, because an earlier run may have stopped right after creating the container.
    - name: Authorize the lab's SSH key
      ansible.builtin.command:
        cmd: podman cp {{ lab_state }}/ssh_key.pub {{ lab_container }}:/home/bulkhead/.ssh/authorized_keys
      when: lab_status != 'paused'
      changed_when: true

    # A frozen host's kernel still answers ARP, so only podman's status shows that it is frozen.
    - name: Thaw the host
      ansible.builtin.command:
        cmd: podman unpause {{ lab_container }}
      when: lab_status == 'paused'
      changed_when: true

    - name: Start the host
      ansible.builtin.command:
        cmd: podman start {{ lab_container }}
      when: lab_status != 'paused'
      changed_when: true

# Waits for all hosts, because an interrupted run may have started some. One process does it, which is fast if all are
# up.
- name: Wait for the hosts
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    lab_hosts: "{{ groups['all'] | difference(['localhost']) | sort }}"
  tasks:
    # A bridge uses the lowest MAC address of its ports until one is set. If that port's host died, this machine's
    # address would change, and the others would send to the old one for half a minute. addr_assign_type is 3 once the
    # address is set (sysfs-class-net), so only the first run reports a change.
    - name: Pin the MAC address of the bridge
      ansible.builtin.command:
        argv:
          - sh
          - -euc
          - >-
            bridge=$(podman network inspect --format "$2" "$1"); device=/sys/class/net/$bridge;
            [ "$(cat "$device/addr_assign_type")" -ne 3 ] || exit 0;
            address=$(cat "$device/address"); ip link set dev "$bridge" address "$address"; echo "kept $address"
          - sh
          - "{{ lab_network_name }}"
          - "{% raw %}{{.NetworkInterface}}{% endraw %}"
      register: lab_address
      changed_when: lab_address.stdout | length > 0

    - name: Wait until every host accepts SSH connections
      ansible.builtin.command:
        argv: >-
          {{ [playbook_dir ~ '/wait-for-ssh']
             + lab_hosts | zip(lab_hosts | map('extract', hostvars, 'ansible_host')) | map('join', '=') }}
      changed_when: false

    # Not with a module, because this run started before the SSH settings of the hosts existed.
    - name: Start a receiver for the monitors' notifications
      ansible.builtin.command:
        argv:
          - ssh
          - -F
          - "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/ssh_config"
          - "{{ item }}"
          - sudo sh -e
        stdin: |
          systemctl --quiet is-active lab-webhook && exit
          cat >/usr/local/sbin/lab-webhook <<'END'
          {{ lookup('ansible.builtin.file', 'webhook') }}
          END
          cat >/etc/systemd/system/lab-webhook.service <<'END'
          [Service]
          ExecStart=/usr/bin/python3 -Iu /usr/local/sbin/lab-webhook
          User=nobody
          [Install]
          WantedBy=multi-user.target
          END
          systemctl --quiet enable --now lab-webhook
          echo started
      loop: "{{ groups['monitors'] | default([]) }}"
      register: lab_webhook
      changed_when: lab_webhook.stdout | length > 0
