---
journal_upload_receiver: >-
  {{ [__journal_receivers[inventory_hostname]] | node_servers(hostvars) | first
     if inventory_hostname in __journal_receivers else {} }}
journal_upload_sender: >-
  {{ __journal_receivers | dict2items | selectattr('value', 'eq', inventory_hostname) | map(attribute='key') | join }}
__journal_receivers: "{{ groups['all'] | journal_receivers }}"
journal_upload_pki_directory: "{{ pki_directory }}"
journal_upload_pki_group: "{{ pki_group }}"
