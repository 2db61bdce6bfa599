---
# Containers may have no real-time priority, and share few cores with everything else.
keepalived_realtime_priority: 0
keepalived_advertisement_seconds: 0.5
keepalived_check_seconds: 0.3
