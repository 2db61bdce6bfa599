---
argument_specs:
  main:
    short_description: A host that builds releases, on the same platform as the application's hosts.
    description:
      - Only this host needs a package index. The others receive finished releases.
      - Uses the index in the host's pip configuration (/etc/pip.conf), or PyPI.
    options:
      builder_is_shared:
        type: bool
        default: false
        description: Whether the host builds several applications, which must not read each other's files.
      builder_suffix:
        type: str
        default: ""
        description: For an additional application, `-NAME`. It ends the names of its files, units and programs.
      builder_application:
        type: str
        required: true
        description: Name of the application to build.
      builder_user:
        type: str
        default: bulkhead-build
        description: User that runs the builds.
      builder_directory:
        type: str
        default: /var/lib/bulkhead-build
        description: Home of that user, with the caches of the source and of packages.
      builder_releases_directory:
        type: str
        default: "/srv/{{ builder_application }}/releases"
        description: Directory of releases on the application's hosts. They are built at the same path.
      builder_shares_host:
        type: bool
        default: false
        description: Whether the host also runs the application. Builds then cannot see its releases.
      builder_packages:
        type: list
        elements: str
        default: []
        description: Debian packages that the application and its build need.
      builder_extra_packages:
        type: list
        elements: str
        default: []
        description: Additional Debian packages for this builder.
      builder_secrets:
        type: dict
        default: {}
        description: >-
          Environment variables for pip and Git on the builder, such as `PIP_INDEX_URL` for private packages. Keep them
          in the vault.
      builder_memory_megabytes:
        type: int
        default: 0
        description: Memory limit of a build. With 0, builder_memory_percent applies.
      builder_memory_percent:
        type: int
        default: 85
        description: >-
          Memory limit of a build, in percent of the host's memory. The shared inventory sets 33 beside other tiers.
      builder_disk_megabytes_per_second:
        type: int
        default: 0
        description: >-
          Limit for a build's reads, and for its writes, or 0 for none. The shared inventory sets 100 beside other
          tiers.
