---
# Every tier but filers, with two monitors on hosts of other tiers. Tests notifications, alerts and the dashboard.
scenario:
  name: monitors
  test_sequence: [create, prepare, converge, verify, destroy]
verifier:
  options:
    # Shows the delay of each alert.
    capture: "no"
