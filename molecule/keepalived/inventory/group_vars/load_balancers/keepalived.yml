---
# Containers can use nice but not real-time priority, and share a few cores with everything else. A failed owner is
# detected after 0.6 s.
keepalived_realtime_priority: 0
keepalived_advertisement_seconds: 0.2
