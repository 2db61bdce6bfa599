---
# bulkhead/node/preview has the same names and paths.
__previews_postgres_version: 17  # as in role postgres
__previews_directory: /etc/bulkhead/previews
__previews_state: /var/lib/bulkhead-previews
__previews_units: /etc/systemd/system
__previews_builder:
  user: bulkhead-preview-build
  directory: "{{ __previews_state }}/build"
  releases: "{{ __previews_state }}/releases"

__previews_program_settings: >-
  {{ previews_settings
     | combine({'builder': __previews_builder,
                'database': {'programs': '/usr/lib/postgresql/' ~ __previews_postgres_version ~ '/bin'}},
               recursive=true) }}

# A dry run on a new host: no service exists yet.
__previews_bare: "{{ ansible_check_mode and __previews_files is changed }}"
