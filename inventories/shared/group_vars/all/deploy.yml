---
# Settings of `bulkhead deploy`. docs/deploy.md explains each step. Options of the command override them.

# One server first, so that a broken release fails on only one. Then a quarter, then all.
deploy_batches: "1,25%,100%"
# With a database of unknown size, this share of the hosts runs two releases at a time.
deploy_at_once: 25%
# Hosts that may fail during a deploy. Independent failures are rare, so each one is worth investigating.
deploy_max_failed: 0
# Without a number, the watch of a batch ends as soon as it has a verdict.
deploy_bake_seconds: null
# After a rollback, all hosts run the same release.
deploy_on_failure: rollback
# How much worse the new release may be than the old one over the same period. Fewer than 50 requests are too small a
# sample.
deploy_error_share: 0.02
deploy_latency_factor: 3.0
deploy_least_requests: 50
# Enough to roll back a few days. A release takes about 100 MB.
deploy_keep_releases: 5
