---
- name: Journal upload
  hosts: all:!localhost
  vars: {independent_hosts: true}
  gather_facts: false
  tasks:
    # Most hosts got theirs in an earlier play of site.yml.
    - name: Issue the host's certificate
      ansible.builtin.include_role:
        name: pki
        apply: {tags: pki}
      when: journal_upload_receiver | length > 0 and __pki_request is not defined
      tags: pki

    - name: Let later converges check that the certificate exists
      bulkhead_check:
        succeeds: test -e {{ pki_directory | quote }}/node.crt
      when: journal_upload_receiver | length > 0

    - name: Set up the journal upload
      ansible.builtin.import_role:
        name: journal_upload
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
