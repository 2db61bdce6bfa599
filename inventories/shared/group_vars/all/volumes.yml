---
# File systems for repositories and uploaded files. Each environment defines its own (docs/storage.md).
volumes: []

# MEDIA_ROOT of the application, or empty (docs/files.md).
media_root: >-
  {{ '' if __media_is_off else ((application | described).media | media_files).directory | default('') }}
__media_is_off: >-
  {{ application.media.optional | default(false) and application.media.volume is defined
     and application.media.volume not in volumes | map(attribute='id') }}

# Holds the claims of pairs of filers. The password is derived, so that it needs no secret of its own.
__filer_etcd_user:
  name: filer{{ login_suffix }}
  password: "{{ ('filer ' ~ etcd_operator_password) | hash('sha256') }}"
  prefix: /filers/
