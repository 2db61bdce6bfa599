"""The files in /run/APP through which `release` opens and closes the gates of pools and workers (ADR 5)."""

# During a change of settings, a second instance of the live release runs, whose name has this suffix.
NEXT = "-next"
# While this file exists, pools serve from that instance.
USE_NEXT = "use-next"
# The release whose workers take tasks. It exists only during a switch; without it, all do.
CONSUMER = "consumer"
# In the directory of a pool's instance, while it takes requests.
ACCEPTING = "accepting"
# The first word of a worker's status, while it takes tasks.
CONSUMES = "consumes"
