---
argument_specs:
  main:
    short_description: Prepares the slots for previews of branches.
    options:
      previews_settings:
        type: dict
        default: {}
        no_log: true
        description: From the filter C(previews_settings). If it is empty, the role removes this host's previews.
      previews_password:
        type: str
        default: ""
        no_log: true
        description: The password of the user C(preview), in front of all previews.
      previews_listen_address:
        type: str
        required: true
        description: The address at which the load balancers reach the previews.
      previews_packages:
        type: list
        elements: str
        default: []
        description: Debian packages that the application's build needs.
      previews_extensions:
        type: list
        elements: str
        default: []
        description: PostgreSQL extensions of the application.
      previews_cluster_addresses:
        type: list
        elements: str
        default: []
        description: Addresses that previews can never reach.
