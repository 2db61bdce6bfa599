---
volumes: [{id: uploads, quota_gigabytes: 10, state: active, local: true}]
