---
# Starts new commands, and stops those that the application no longer has. Before the first deploy there is no current
# release, and no command runs.
- name: Keep commands and timers running
  ansible.builtin.command:
    cmd: /usr/local/lib/bulkhead/release{{ processes_suffix }} ensure
  register: __processes_ensured
  changed_when: __processes_ensured.stdout_lines | last == 'changed'
  tags: covered
