"""The files in /run/APP through which `release` opens and closes the gates of pools and workers (ADR 5)."""

# During a change of settings, a second instance of the live release runs, whose name has this suffix.
NEXT = "-next"
# While this file exists, pools serve from that instance.
USE_NEXT = "use-next"
# The release whose workers take tasks. It exists only during a switch; without it, all do.
CONSUMER = "consumer"
# During a pause for a migration. A timer that is due waits until it is gone (roles/processes).
PAUSED = "paused"
# In the directory of a pool's instance: once it has imported the application, and while it takes requests.
LOADED, ACCEPTING = "loaded", "accepting"
# The first word of a worker's status, while it takes tasks.
CONSUMES = "consumes"
