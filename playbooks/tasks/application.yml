---
# Applies `application_roles` with the variables of the additional application `application_scope` (ADR 47).

- name: Reserve the applications' names
  ansible.builtin.import_tasks: reserve.yml

# A handler runs with the variables of the role that was included last.
- name: Apply the changes of the previous application
  ansible.builtin.meta: flush_handlers

- name: Start the record of {{ application_scope }}
  bulkhead_checkpoint: {start_of_part: "{{ application_scope }}"}
  when: recorded_applications is defined

- name: Converge {{ application_scope }}
  vars:
    application: "{{ 'application' | in_scope }}"
    application_environment: "{{ 'application_environment' | in_scope }}"
    application_secrets: "{{ 'application_secrets' | in_scope }}"
    application_suffix: "{{ 'application_suffix' | in_scope }}"
    application_user_id: "{{ 'application_user_id' | in_scope }}"
    builder_directory: "{{ 'builder_directory' | in_scope }}"
    builder_secrets: "{{ 'builder_secrets' | in_scope }}"
    builder_user: "{{ 'builder_user' | in_scope }}"
    database_copy_from: "{{ 'database_copy_from' | in_scope }}"
    etcd_scheduler_password: "{{ 'etcd_scheduler_password' | in_scope }}"
    garage_application_password: "{{ 'garage_application_password' | in_scope }}"
    maintenance_page: "{{ 'maintenance_page' | in_scope }}"
    postgres_application_password: "{{ 'postgres_application_password' | in_scope }}"
    public_hosts: "{{ 'public_hosts' | in_scope }}"
    public_names: "{{ 'public_names' | in_scope }}"
    rabbitmq_application_password: "{{ 'rabbitmq_application_password' | in_scope }}"
    redirect_other_names: "{{ 'redirect_other_names' | in_scope }}"
    release_catch_up_port: "{{ 'release_catch_up_port' | in_scope }}"
    site_login: "{{ 'site_login' | in_scope }}"
    site_password: "{{ 'site_password' | in_scope }}"
    uploads_s3: "{{ 'uploads_s3' | in_scope }}"
    valkey_application_password: "{{ 'valkey_application_password' | in_scope }}"
    valkey_data_megabytes: "{{ 'valkey_data_megabytes' | in_scope }}"
    valkey_port: "{{ 'valkey_port' | in_scope }}"
    volumes: "{{ 'volumes' | in_scope }}"
  block:
    - name: Include the roles for {{ application_scope }}
      ansible.builtin.include_role:
        name: "{{ application_role }}"
        tasks_from: "{{ application_tasks | default('main') }}"
      loop: "{{ application_roles }}"
      loop_control:
        loop_var: application_role

    - name: Pass a renewed certificate on to {{ application_scope }}
      ansible.builtin.assert: {that: true, quiet: true}
      when: __pki_renewed | default(false) and 'release' in application_roles
      changed_when: true
      notify: node certificate changed

- name: Apply the changes of {{ application_scope }}
  ansible.builtin.meta: flush_handlers

- name: Finish the record of {{ application_scope }}
  bulkhead_checkpoint: {end_of_part: true}
  when: recorded_applications is defined
