---
# File systems for repositories and uploads (docs/storage.md).
volumes: []
