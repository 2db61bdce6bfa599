---
- name: Read the memory limits and peaks
  ansible.builtin.shell: # noqa: command-instead-of-shell  # the filter returns a pipeline
    cmd: "{{ 'memory' | node_probe }}"
  register: __release_memory_use
  changed_when: false # read-only
  check_mode: false
  tags: covered

# Before the roles of the services, whose units name the slice.
- name: Write the memory limits
  bulkhead_files:
    files: "{{ __release_memory_plan.files }}"
  notify: Reload systemd

# A warning makes the next converge run this play, and review the limit that was kept.
- name: Warn about memory limits below a peak
  bulkhead_warning:
    lines: "{{ __release_memory_plan.warnings }}"
