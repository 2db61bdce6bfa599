---
# `applications` has the cluster's additional applications (docs/several-applications.md). Variables that derive from
# `application` are evaluated again for each of them, and the lookup per_application collects the results.
additional_applications: "{{ applications | default({}) | application_names }}"
removed_applications: "{{ applications | default({}) | application_names(removed=true) }}"
additional_caches: "{{ all_applications[1:] | rejectattr('cache', 'false') | map(attribute='name') }}"

# Ends the names of an additional application's files, units and programs: `-blog`.
application_suffix: ""

# The descriptions of all applications, with their pools' ports. They do not have the hosts' sizes.
all_applications: "{{ application | with_additional(applications | default({})) }}"
application_slots: "{{ additional_applications | map('extract', applications | default({}), 'slot') }}"
all_public_names: "{{ query('per_application', 'public_names') | flatten }}"
