---
argument_specs:
  main:
    short_description: Isolates a host from replaced database hosts that may come back.
    description:
      - Copies the newest record of `bulkhead db.promote` to all hosts of the play, which then have no route to the
        fenced addresses. A fenced host is readmitted once it has no etcd or PostgreSQL data.
    options:
      fencing_record:
        type: dict
        default: {}
        description: A record in addition to those on the hosts. Commands pass it; do not set it in the inventory.
