---
- name: Every tier
  ansible.builtin.import_playbook: ../../playbooks/site.yml

- name: Operations that bring it into service
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    # A dry run changes no host, so there may be nothing yet that an operation could work on.
    - name: Fail back the virtual IPs
      ansible.builtin.command:
        argv: [fab, lb.failback, --drain-deadline=5, --yes]
        chdir: "{{ playbook_dir }}/../.."
      register: cluster_failback
      changed_when: cluster_failback.stdout is not search('Nothing to do')
      when: not ansible_check_mode

    - name: Deploy
      ansible.builtin.command:
        argv: [fab, deploy, --yes, --bake, "0", --app, "{{ item }}"] # there is no traffic to watch yet
        chdir: "{{ playbook_dir }}/../.."
      loop: "{{ [application.name] + additional_applications }}"
      register: cluster_deploy
      changed_when: cluster_deploy.stdout is not search('Nothing (was changed|to do)')
      when: not ansible_check_mode
