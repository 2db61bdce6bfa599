---
# Uploads in the cluster's object store (docs/files.md#the-object-store).
uploads_hosts: "{{ groups | tier_hosts(group='object_stores') }}"
# The id of the volume that it replaces. Empty if the application does not use it.
uploads_volume: >-
  {{ application.media | default(none)
     | stored_volume(volumes, uploads_s3 | default(none), uploads_hosts, application_suffix) if uploads_hosts else '' }}
uploads_key: "{{ garage_application_password | default('') | object_store_key(application_suffix) }}"
uploads_published_url: "{{ (application | described).media.url | default('', true) if uploads_volume else '' }}"
