---
argument_specs:
  main:
    short_description: Keeps a copy of each host's journal on another host.
    description:
      - Runs after role pki. See docs/status.md#logs.
    options:
      journal_upload_receiver:
        type: dict
        default: {}
        description: Name and address of the host that keeps the copy. Without one, nothing is uploaded.
      journal_upload_sender:
        type: str
        default: ""
        description: Name of the only host that may upload to this one.
      journal_upload_megabytes:
        type: int
        default: 128
        description: Size at which the oldest entries of the copy are dropped.
      journal_upload_pki_directory:
        type: str
        default: /etc/bulkhead/pki
        description: Directory of the host's key and certificates.
      journal_upload_pki_group:
        type: str
        default: bulkhead-pki
        description: Group that can read the key.
