---
# `lab.up` adds this to the lab if the application's description has `cache: true` or `job_queue: true`.
all:
  children:
    caches:
      hosts:
        cache1: {ansible_host: 198.18.0.81}
        cache2: {ansible_host: 198.18.0.82}
      vars:
        node_memory_megabytes: 256
