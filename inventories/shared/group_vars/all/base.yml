---
# The disk budget (docs/hosts.md): the largest reserve of the host's tiers, 1 GB for deploys, and 512 MB for WAL and for
# what is written before a writer stops.
base_disk_reserve_megabytes: >-
  {{ 1536 + [postgres_reserved_disk_megabytes | default(0) | int,
             rabbitmq_disk_free_megabytes | default(rabbitmq_memory_megabytes | default(0)) | int] | max }}
