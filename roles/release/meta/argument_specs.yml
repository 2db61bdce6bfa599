---
argument_specs:
  main:
    short_description: The application's user, settings and sandbox, and the program that switches its releases.
    description:
      - Shared by application servers and workers. List it before the service roles (gunicorn, celery) in a play. They
        register their services with the program.
      - The role does not install releases. `bulkhead deploy` does. The role ends a switch that a deploy has left
        unfinished, and installs the timer that does the same after 120 s.
    options:
      release_suffix:
        type: str
        default: ""
        description: For an additional application, `-NAME`. It ends the names of its files, units and programs.
      release_application:
        type: str
        required: true
        description: Name of the application, its system user and directory, and prefix of units.
      release_user_id:
        type: int
        required: true
        description: Numeric user and group of the application, the same on all hosts. They own the files on volumes.
      release_environment:
        type: dict
        required: true
        description: Public settings of the application.
      release_secret_environment:
        type: dict
        default: {}
        no_log: true
        description: Secret settings of the application. Only services that hold a lease get ETCD_PASSWORD.
      release_direct_environment:
        type: dict
        default: {}
        no_log: true
        description: Settings that are different for migrations, the scheduler, long-running commands and timers.
      release_own_settings:
        type: dict
        default: {}
        no_log: true
        description: The part of the settings that a deploy may replace, as `values`, `secrets` and `aliases`.
      release_description:
        type: dict
        default: {}
        description: Digests of the description's fields that only a converge applies.
      release_directory:
        type: str
        default: "/srv/{{ release_application }}"
        description: Directory of releases.
      release_packages:
        type: list
        elements: str
        default: []
        description: Debian packages that the application needs.
      release_migrate:
        type: list
        elements: str
        default: []
        description: Command of `release migrate`, which runs once per deploy. Empty for no migrations.
      release_migrate_deadline_seconds:
        type: int
        default: 900
        description: A migration that runs longer is stopped, and the deploy fails.
      release_writable_paths:
        type: list
        elements: str
        default: []
        description: >-
          Directories that the application can write to, besides /tmp, /var/tmp and RUNTIME_DIRECTORY. The role creates
          missing ones, except those that start with `-`.
      release_denied_addresses:
        type: list
        elements: str
        default: []
        description: >-
          Addresses or networks that the application's user cannot reach, except for DNS. The shared inventory lists
          the clouds' metadata services, unless `uploads_s3` has no key.
      release_links:
        type: dict
        default: {}
        description: Paths in a release that are symlinks to writable directories, each with its target.
      release_trusted_certificates:
        type: list
        elements: str
        default: []
        description: CAs that all programs of the host trust, in PEM format.
      release_pki_group:
        type: str
        default: bulkhead-pki
        description: Group that can read the host's key. The application's user is removed from it.
      release_certificate_group:
        type: str
        default: ""
        description: A supplementary group for the application's user, if it must read a key. May be release_pki_group.
      release_hosts:
        type: list
        elements: dict
        default: []
        description: All hosts that run the application, each with `name` and `address`.
      release_catch_up_port:
        type: int
        default: 8435
        description: Port on which they serve releases to each other, in a deploy and after a missed one.
      release_memory_limits:
        type: dict
        default: {}
        description: >-
          Limits in MB, for each application by name: the `ceiling` of all, the `application`, and its `derived` and
          `explicit` pools and queues by unit name. Only used without release_suffix.
