---
# Few connections, so that a test can exhaust them.
haproxy_memory_megabytes: 64
