---
# File systems for repositories and uploaded files. Each environment defines its own (docs/storage.md).
volumes: []

# MEDIA_ROOT of the application, or empty (docs/files.md).
media_root: >-
  {{ '' if __media_is_off else ((application | described).media | media_files).directory | default('') }}
__media_is_off: >-
  {{ application.media.optional | default(false) and application.media.volume is defined
     and application.media.volume not in volumes | map(attribute='id') }}
