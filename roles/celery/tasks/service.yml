---
# Before the first deploy there is no current release, and this does nothing.
- name: Keep the current release running
  ansible.builtin.command:
    cmd: /usr/local/lib/bulkhead/release{{ celery_suffix }} ensure
  register: __celery_ensured
  changed_when: __celery_ensured.stdout == 'changed'
  tags: covered
