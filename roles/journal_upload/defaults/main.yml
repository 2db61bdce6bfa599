---
# The host that keeps a copy of this one's journal, as {name, address}, and the one whose copy this host keeps.
journal_upload_receiver: {}
journal_upload_sender: ""

# The copy is for a host's last hours, not for its history.
journal_upload_megabytes: 128

# Directory of the host's key and certificates, and the group that can read the key (role pki).
journal_upload_pki_directory: /etc/bulkhead/pki
journal_upload_pki_group: bulkhead-pki
