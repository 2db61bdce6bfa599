"""Which application a program works for. An additional one's launchers set this before other imports."""

SUFFIX = ""  # or `-blog`: it ends the names of the application's files, sockets and units
