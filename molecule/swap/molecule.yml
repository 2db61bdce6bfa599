---
# A worker host with its own kernel, and so with cgroups v2 and swap, which the containers lack.
scenario:
  name: swap
