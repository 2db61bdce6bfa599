---
# For a lab without virtual IPs: `lab.up --hosts`, or the hosts of a project's inventories/lab.
environment_name: lab

# The lab has few requests, and no upstream load balancer that must notice a drain.
deploy_least_requests: 20
lb_drain_notice_seconds: 2
