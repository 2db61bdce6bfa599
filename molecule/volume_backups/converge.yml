---
- name: The place of the backups
  ansible.builtin.import_playbook: ../../playbooks/databases.yml

# In a cluster, it exists since the first converge of the workers.
- name: The application's user, who owns the volume
  hosts: workers
  gather_facts: false
  tasks:
    - name: Create the user
      ansible.builtin.user:
        name: "{{ application.name }}"
        uid: "{{ application_user_id }}"
        system: true
        create_home: false

    - name: Give it the volume
      ansible.builtin.file:
        path: /srv/volumes/volume1
        state: directory
        owner: "{{ application.name }}"
        group: "{{ application.name }}"
        mode: "0750"

    - name: Give the host a certificate
      ansible.builtin.import_role:
        name: pki

# Stands in for a disk: the backups need no NFS.
- name: The filer's volume
  hosts: filers
  gather_facts: false
  tasks:
    - name: Create its directory
      ansible.builtin.file:
        path: /srv/exports/volume2
        state: directory
        owner: "{{ application_user_id }}"
        group: "{{ application_user_id }}"
        mode: "0750"

    - name: Mount it
      ansible.builtin.shell:
        cmd: mountpoint --quiet {{ place }} || { mount --bind {{ place }} {{ place }}; echo new; }
      vars:
        place: /srv/exports/volume2
      register: mounted
      changed_when: mounted.stdout == 'new'

- name: Backups of volumes
  ansible.builtin.import_playbook: ../../playbooks/volume_backups.yml
