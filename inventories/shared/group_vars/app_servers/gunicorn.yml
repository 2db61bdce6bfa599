---
# Variables of the role, from the application's description.
gunicorn_application: "{{ application.name }}"
gunicorn_wsgi: "{{ application.wsgi | default('', true) }}"
gunicorn_asgi: "{{ application.asgi | default('', true) }}"
gunicorn_static: "{{ (application | described).static | default({}, true) }}"
gunicorn_media: "{{ (application | described).media | media_files if media_root and not uploads_volume else {} }}"
gunicorn_pools: "{{ application | http_pools | gunicorn_pools }}"
gunicorn_ready_path: "{{ __gunicorn_ready ~ '?strict=1' if __gunicorn_ready else '' }}"
__gunicorn_ready: "{{ (application.health | default({}, true)).ready | default('', true) }}"
gunicorn_check_host: "{{ public_hosts | default(['localhost'], true) | first }}"
gunicorn_listen_address: "{{ node_address }}"
gunicorn_trusted_proxies: "{{ groups[load_balancers_group] | node_servers(hostvars) | map(attribute='address') }}"
gunicorn_certificate_file: "{{ pki_directory }}/node.crt"
gunicorn_key_file: "{{ pki_directory }}/node.key"
gunicorn_ca_file: "{{ pki_directory }}/ca.crt"
gunicorn_certificate_group: "{{ pki_group }}"
gunicorn_suffix: "{{ application_suffix }}"

# For playbooks/retired_pools.yml.
application_pools: "{{ query('per_application', '__application_pools') }}"
__application_pools:
  suffix: "{{ application_suffix }}"
  pools: "{{ gunicorn_pools | map(attribute='name') | join(' ') }}"
