---
# Required: builder_application (the application's name).

# Builds run as this user; packages' code runs during a build.
builder_user: bulkhead-build

# The user's home, with the caches of the source and of packages.
builder_directory: /var/lib/bulkhead-build

# A release is built at the path it will have on the hosts, because a virtual environment contains absolute paths.
builder_releases_directory: "/srv/{{ builder_application }}/releases"

# Whether the host also runs the application, whose releases are in that directory. A build then runs in a private mount
# namespace, with /srv/NAME/build mounted over it.
builder_shares_host: false

# Debian packages that the application lists. Build commands may load the same libraries as the running application.
builder_packages: []

# Additional packages for this builder only.
builder_extra_packages: []

# Environment variables for pip and Git on the builder, for private packages. Operations never write them to disk.
builder_secrets: {}

# Memory limit of a build. 0: builder_memory_percent of the host's memory.
builder_memory_megabytes: 0

# Leaves room for the system. The shared inventory lowers it on a host that has other tiers.
builder_memory_percent: 85

# Limit for a build's reads, and for its writes, on the disk of builder_directory. 0: no limit. The shared inventory
# sets one on a host that has other tiers, because etcd holds an election when its writes stall.
builder_disk_megabytes_per_second: 0

# For an additional application, `-NAME`. It ends the names of its files, units and programs.
builder_suffix: ""

# Whether the host builds several applications, which must not read each other's files.
builder_is_shared: false
