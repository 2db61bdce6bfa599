---
# Inputs without a safe default, required in meta/argument_specs.yml: release_application, release_environment,
# release_user_id.

# Secret settings by name. They are never shown.
release_secret_environment: {}

# Settings that are different for migrations, the scheduler and other commands. They may be secret as well.
release_direct_environment: {}

# The part of the settings above that a deploy may replace: `values`, `secrets` and `aliases`, each by name.
release_own_settings: {}

# Digests of the description's fields that only a converge applies. `bulkhead status` compares them.
release_description: {}

# Directory of releases, with the links `current` and `previous`.
release_directory: "/srv/{{ release_application }}"

# Debian packages that the application needs.
release_packages: []

# Command of `release migrate`, which runs once per deploy. Empty for no migrations.
release_migrate: []

# A migration that runs longer is stopped, and the deploy fails. Run long migrations outside of deploys.
release_migrate_deadline_seconds: 900

# The application can write only here, to its private /tmp and /var/tmp, and to RUNTIME_DIRECTORY. The role creates
# missing directories, except those that start with `-`.
release_writable_paths: []

# Addresses or networks that the application's user cannot reach, except for DNS. The shared inventory lists the clouds'
# metadata services.
release_denied_addresses: []

# Paths in a release that are symlinks to writable directories, such as {data: /var/lib/shop/data}.
release_links: {}

# CAs that all programs of the host trust, in PEM format. CELERY_BROKER_URL and CACHE_URL need it, because they cannot
# name a CA.
release_trusted_certificates: []

# Group that can read the host's key (role pki). The application's user is kept out of it (ADR 7).
release_pki_group: bulkhead-pki

# A supplementary group for the application's user. The group above would expose the host's key, which grants access to
# other tiers.
release_certificate_group: ""

# All hosts that run the application, each with `name` and `address`. One that missed a deploy catches up from the
# others. It needs role pki.
release_hosts: []

# Additional applications use the ports that follow it.
release_catch_up_port: 8435

# For an additional application, `-NAME`. It ends the names of its files, units and programs.
release_suffix: ""

# The shared inventory derives them from the host's memory. Without them, only the limits of the services' units apply.
release_memory_limits: {}
